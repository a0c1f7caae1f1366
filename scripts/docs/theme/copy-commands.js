// In a transcript of a terminal, the copy button takes only the commands, without their prompts and output.
(() => {
  // A command goes on after a backslash, and to the end of its here-document.
  const COMMAND = /^\$ (.*<<END\n[^]*?^END$|(?:.*\\\n)*.*)/gm;
  const commandsOf = (code) => [...code.textContent.matchAll(COMMAND)].map((found) => found[1]).join("\n");

  document.addEventListener("DOMContentLoaded", () => {
    for (const code of document.querySelectorAll("pre > code")) {
      if (code.textContent.startsWith("# Terminal") && !commandsOf(code)) code.parentElement.classList.add("output");
    }
  });

  // This runs before the theme's handler, which prefers the attribute to the block's text.
  document.addEventListener(
    "click",
    (event) => {
      const button = event.target.closest("[data-clipboard-target]");
      const commands = button && commandsOf(document.querySelector(button.dataset.clipboardTarget));
      if (commands) button.dataset.clipboardText = commands;
    },
    true,
  );
})();
