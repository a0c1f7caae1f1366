/** The tokens of valid JSON, without the white space between them. */
export const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

const MAX_INDENT = 32;

/** Undefined unless `text` is a JSON object or array. */
export function parseJson(text: string): object | undefined {
  try {
    return /^\s*[{[]/.test(text) ? (JSON.parse(text) as object) : undefined;
  } catch {
    return undefined;
  }
}

/** Changes only white space. JSON.stringify would round large numbers, and drop or reorder members. */
export function indentJson(json: string): string {
  let [out, depth, isAfterOpening] = ["", 0, false];
  const newline = () => "\n" + "  ".repeat(Math.min(depth, MAX_INDENT));
  for (const [token] of json.matchAll(JSON_TOKEN)) {
    const closes = token === "}" || token === "]";
    if (closes) depth--;
    if (closes !== isAfterOpening) out += newline();
    out += token === "," ? "," + newline() : token === ":" ? ": " : token;
    isAfterOpening = token === "{" || token === "[";
    if (isAfterOpening) depth++;
  }
  return out;
}
