import assert from "node:assert/strict";
import { it } from "node:test";

import { go, hasTexts, logIn, shows, withPage } from "./support/browser";
import { withCluster } from "./support/cluster";
import { kubernetesValue } from "./support/kubernetes";

// It has no slash, which would split it into levels. If it were markup, it would request a path of the same member.
const MARKUP = `"'><img src=injected onerror=alert(1)><svg onload=alert(2)><iframe src=javascript:alert(3)>`;

export function markupTests() {
  // Without the content security policy, so that the page's own escaping is what is tested.
  it("shows markup in keys, values and names as text", () =>
    withCluster({}, async ({ first }) => {
      const key = `${MARKUP}/${MARKUP}`;
      await first.call("lease/grant", { ID: 1, TTL: 3600 });
      await first.put(key, `<script>alert(4)</script>${MARKUP}`, "1");
      await first.put(key, JSON.stringify({ [MARKUP]: MARKUP }), "1");
      await first.put("object", kubernetesValue(MARKUP, MARKUP, { [MARKUP]: MARKUP }));
      await first.addUser(MARKUP, [[MARKUP, ""]]);
      await first.enableAuth();
      await first.call("auth/user/grant", { user: MARKUP, role: "root" });

      const [encodedKey, prefix] = [encodeURIComponent(key), encodeURIComponent(`${MARKUP}/`)];
      const views = {
        [`keys?key=${encodedKey}`]: ".code",
        [`keys?key=${encodedKey}&view=history`]: ".diff del",
        [`keys?key=${encodedKey}&view=edit`]: "textarea",
        [`keys?search=${prefix}`]: "[role=treeitem]",
        "keys?key=object": ".object .chip",
        [`space?prefix=${prefix}`]: ".tile",
        leases: "td",
        "leases?id=1": ".lease-keys",
        access: ".permission",
      };
      const options = { bypassCSP: true };
      await withPage(
        `${first.url}/console/`,
        async (page) => {
          const showsAsText = async (selector: string) => {
            await page.locator(selector, { hasText: "<img src=injected onerror=alert(1)>" }).first().waitFor();
            assert.equal(
              await page.locator("body :is(script, iframe, [onload], [onerror], [src=injected])").count(),
              0,
            );
          };
          await logIn(page, MARKUP);
          await showsAsText(".sidebar");
          for (const [view, selector] of Object.entries(views)) {
            await go(page, `#/${view}`);
            await showsAsText(selector);
          }
          await go(page, "#/keys?view=live");
          await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
          await first.put(key, MARKUP);
          await page.locator(".change summary").click();
          await showsAsText(".change ins");
          await go(page, `#/${encodeURIComponent(MARKUP)}`);
          await shows(page, "There is no such page");
        },
        options,
      );
    }));
}
