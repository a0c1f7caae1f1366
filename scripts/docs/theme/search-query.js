// The search reads "-" and ":" as operators, and so finds nothing for "--data-dir" or "etcdserver: no leader".
// This rewrites each query on its way to the search's worker. Material 9 has no hook for that.
(() => {
  const QUERY_MESSAGE = 2;
  // The index leaves out these words and many shorter ones, so a query must not require them.
  const STOP_WORDS = new Set(
    `able about across after almost also among because been cannot dear does either else ever every from have hers
     however into just least like likely might most must neither often only other rather said says should since some
     than that their them then there these they this twas wants were what when where which while whom will with would
     your`.split(/\s+/),
  );

  const wordsOf = (text) => text.toLowerCase().match(/[\p{L}\p{N}_]+/gu) ?? [];

  // A flag must occur as a whole; its words only order and highlight the results. A name with hyphens or an error needs
  // all of its words. An error's prefixes, such as "etcdserver:" or gRPC's "rpc error: code = X desc =", are left out, as
  // they are in the manual, and its numbers may differ.
  function rewrite(query) {
    const flag = /^\s*--([a-z0-9]+(?:-[a-z0-9]+)+)-?(?:=\S*)?\s*$/.exec(query)?.[1];
    if (flag) return `${wordsOf(flag).join(" ")} +${flag.replaceAll("-", "_")}`;
    if (!/[-:+"]/.test(query)) return wordsOf(query).join(" ");
    const words = wordsOf(query.replace(/^.*\bdesc = (?=\S)/, "").replace(/^\s*(?:\w+: +)+(?=\S)/, ""));
    const isRequired = (word) => word.length > 3 && !STOP_WORDS.has(word) && !/^\d+$/.test(word);
    return words.map((word) => (isRequired(word) ? `+${word}` : word)).join(" ");
  }

  const post = Worker.prototype.postMessage;
  Worker.prototype.postMessage = function (message, ...rest) {
    const isQuery = message?.type === QUERY_MESSAGE && typeof message.data === "string";
    post.call(this, isQuery ? { ...message, data: rewrite(message.data) } : message, ...rest);
  };
})();
