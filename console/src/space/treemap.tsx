import { hierarchy, type HierarchyRectangularNode, treemap } from "d3-hierarchy";
import { type CSSProperties, useEffect, useMemo, useRef, useState } from "react";

import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatBytes, plural } from "../lib/format";
import { href } from "../lib/route";
import { bytesOf, partsOf, type UsageNode } from "./usage";

const HEIGHT = 380;
const HEADING = 22;
const COLOURS = 8;

type Tile = HierarchyRectangularNode<UsageNode>;

/** The same for a part of the root in the treemap and in the table. */
export const colourOf = (part: UsageNode, index: number): CSSProperties =>
  ({ "--tile": part.kind === "rest" ? "var(--muted)" : `var(--series-${index % COLOURS})` }) as CSSProperties;

export function linkOf({ kind, path }: UsageNode): string | undefined {
  if (kind === "rest") return undefined;
  return kind === "key" ? href("keys", { key: path }) : href("space", { prefix: path });
}

export function nameOf({ kind, path, isGroup }: UsageNode, parent: Bytes): string {
  if (kind === "rest") return "smaller entries";
  return escapeBytes(path.slice(parent.lastIndexOf("/") + 1) || path) + (isGroup ? "*" : "");
}

const labelWidth = (text: string) => 12 + 7 * text.length; // roughly, in pixels
const hasRoomForChildren = (tile: Tile) => tile.x1 - tile.x0 > 70 && tile.y1 - tile.y0 > 2.5 * HEADING;

function layOut(root: UsageNode, width: number): Tile[] {
  const groups = partsOf(root).map((part) => ({
    ...part,
    children: partsOf(part).map((one) => ({ ...one, children: [] })),
  }));
  const tree = hierarchy<UsageNode>({ ...root, children: groups }).sum((node) =>
    node.children.length ? 0 : bytesOf(node),
  );
  const layout = treemap<UsageNode>()
    .size([width, HEIGHT])
    .round(true)
    .paddingInner((tile) => (tile.depth === 0 ? 4 : 2))
    .paddingOuter((tile) => (tile.depth === 0 ? 0 : 3))
    .paddingTop((tile) => (tile.depth === 0 ? 0 : HEADING));
  return layout(tree).children ?? [];
}

/** The part that history takes is hatched. */
function Rectangle({ tile, parent, style }: { tile: Tile; parent: Bytes; style: CSSProperties }) {
  const { data, x0, y0, x1, y1 } = tile;
  const [width, height] = [x1 - x0, y1 - y0];
  if (width < 2 || height < 2) return null;
  const isGroup = tile.children !== undefined && hasRoomForChildren(tile);
  const name = nameOf(data, parent);
  const label = labelWidth(name) < width ? name : name.slice(name.slice(0, -1).lastIndexOf("/") + 1);
  const title =
    `${data.kind === "rest" ? "Smaller entries in " : ""}${escapeBytes(data.path)}\n${plural(data.keys, "key")}, ` +
    `${formatBytes(data.current)} current, ${formatBytes(data.history)} history`;
  return (
    <>
      <a
        className={isGroup ? "tile group" : "tile"}
        style={{ ...style, left: x0, top: y0, width, height }}
        href={linkOf(data)}
        title={title}
        tabIndex={-1}
      >
        {!isGroup && <span className="hatch" style={{ height: `${(100 * data.history) / bytesOf(data)}%` }} />}
        {width > 48 && height > 20 && <span className="ellipsis">{label}</span>}
        {width > (isGroup ? labelWidth(label) + 60 : 56) && height > 38 && <small>{formatBytes(bytesOf(data))}</small>}
      </a>
      {isGroup && tile.children?.map((child, i) => <Rectangle key={i} tile={child} parent={data.path} style={style} />)}
    </>
  );
}

/** Two levels. The table beside it has the same links for the keyboard. */
export function Treemap({ root }: { root: UsageNode }) {
  const frame = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width ?? 0));
    if (frame.current) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  const tiles = useMemo(() => layOut(root, width), [root, width]);
  return (
    <div ref={frame} className="treemap" style={{ height: HEIGHT }}>
      {tiles.map((tile, i) => (
        <Rectangle key={i} tile={tile} parent={root.path} style={colourOf(tile.data, i)} />
      ))}
    </div>
  );
}
