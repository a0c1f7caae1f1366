// All tests run in one process, so that they share one browser. QUORATE_SUITES=keys,usage selects some, and
// QUORATE_SKIP_SUITES leaves some out.
import { after, describe } from "node:test";

import { accessTests } from "./access_test";
import { accessibilityTests } from "./accessibility_test";
import { clientsTests } from "./clients_test";
import { costTests } from "./cost_test";
import { differenceTests } from "./difference_test";
import { draftsTests } from "./drafts_test";
import { failoverTests } from "./failover_test";
import { findingsTests } from "./findings_test";
import { floodTests } from "./flood_test";
import { freshnessTests } from "./freshness_test";
import { groupsTests } from "./groups_test";
import { historyTests } from "./history_test";
import { keysTests } from "./keys_test";
import { markupTests } from "./markup_test";
import { outageTests } from "./outage_test";
import { questionsTests } from "./questions_test";
import { quotaTests } from "./quota_test";
import { rolesTests } from "./roles_test";
import { searchTests } from "./search_test";
import { servingTests } from "./serving_test";
import { closeBrowser } from "./support/browser";
import { usageTests } from "./usage_test";
import { valuesTests } from "./values_test";

/** Playwright has no time limit for some calls, such as `evaluate`. This one names the test that hangs in them. */
const SUITE_MS = 900_000;

const SUITES = {
  values: valuesTests,
  findings: findingsTests,
  usage: usageTests,
  groups: groupsTests,
  serving: servingTests,
  keys: keysTests,
  questions: questionsTests,
  drafts: draftsTests,
  cost: costTests,
  freshness: freshnessTests,
  search: searchTests,
  quota: quotaTests,
  history: historyTests,
  difference: differenceTests,
  markup: markupTests,
  access: accessTests,
  roles: rolesTests,
  clients: clientsTests,
  flood: floodTests,
  accessibility: accessibilityTests,
  failover: failoverTests,
  outage: outageTests,
};

describe("console", () => {
  after(closeBrowser);
  for (const [name, suite] of Object.entries(SUITES)) {
    if (process.env.QUORATE_SKIP_SUITES?.split(",").includes(name)) continue;
    if (process.env.QUORATE_SUITES?.split(",").includes(name) ?? true) describe(name, { timeout: SUITE_MS }, suite);
  }
});
