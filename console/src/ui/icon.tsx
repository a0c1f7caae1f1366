const PATHS = {
  cluster:
    "M12 3a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M5 16a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5" +
    "M19 16a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M10.8 7.8l-4.6 8.4M13.2 7.8l4.6 8.4M7.5 18.5h9",
  key: "M8 11.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M11.3 12.7L20 4M16.5 7.5l3 3",
  space: "M4 4h16v16H4zM13 4v16M13 12h7M4 15h9",
  clock: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3.5 2",
  user: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20.5c1-3.5 4-5 7.5-5s6.5 1.5 7.5 5",
  folder: "M3 6h6.5l2 2.5H21V19H3z",
  file: "M6 3.5h8l4 4v13H6zM14 3.5v4h4",
  chevron: "M9.5 6l6 6-6 6",
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.5L20 20",
  plus: "M12 5v14M5 12h14",
  refresh: "M19.5 14.5a8 8 0 1 1-1-7M19.5 3.5v4.5H15",
  check: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M8 12.5l3 3 5-6.5",
  warning: "M12 4L2.5 20h19zM12 10v4.5M12 17.2v.1",
  lock: "M5.5 11h13v9.5h-13zM8.5 11V7.5a3.5 3.5 0 0 1 7 0V11",
  pulse: "M3 12h4l3-7 4 14 3-7h4",
  moon: "M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5",
  exit: "M10 4H5v16h5M10 12h10M16 8l4 4-4 4",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className={`icon icon-${name}`} viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
