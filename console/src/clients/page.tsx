import "./clients.css";

import { escapeBytes } from "../lib/bytes";
import { formatId } from "../lib/format";
import { useLoad } from "../lib/load";
import { href, navigate, type Route } from "../lib/route";
import { PageHeader } from "../ui/layout";
import { Await, Notice, Placeholder, sentence } from "../ui/states";
import { type Count, type Load, ORDERS, readLoad } from "./load";
import { LoadTable } from "./table";

const POLL_MS = 2000;

const toOrder = (parameter = "") => (Object.hasOwn(ORDERS, parameter) ? (parameter as Count) : undefined);

function Missing({ members }: { members: Load["missing"] }) {
  return members.map(({ id, name, error }) => (
    <Notice key={id} tone="warning">
      <strong>The clients of {name ? escapeBytes(name) : formatId(id)} are not counted.</strong>{" "}
      {error && sentence(escapeBytes(error))}
    </Notice>
  ));
}

export function ClientsPage({ params }: Pick<Route, "params">) {
  const order = toOrder(params.order);
  const loaded = useLoad((signal) => readLoad(order, Boolean(params.totals), signal), {
    everyMs: POLL_MS,
    isCheap: true,
    version: params,
  });
  const { data, error } = loaded;
  const table = { order, link: (order?: Count) => href("clients", { ...params, order }) };
  return (
    <>
      <PageHeader title="Clients">
        {data && (
          <label className="inline">
            <input
              type="checkbox"
              checked={Boolean(params.totals)}
              onChange={() => navigate(href("clients", { ...params, totals: params.totals ? "" : "1" }))}
            />
            Totals since the start
          </label>
        )}
      </PageHeader>
      {error?.isUnsupported ? (
        <Placeholder icon="pulse" title="This server does not count load by caller">
          It lacks the call Inspect.Load, which etcd does not have.
        </Placeholder>
      ) : (
        <Await loaded={loaded} denied="This page needs the role quorate:monitor, quorate:operator or root.">
          {(known) => (
            <div className="stack">
              <Missing members={known.missing} />
              <LoadTable kind="callers" load={known} {...table} />
              <LoadTable kind="prefixes" load={known} {...table} />
            </div>
          )}
        </Await>
      )}
    </>
  );
}
