"""Draws wins and losses as bars on a logarithmic axis, around a line that stands for etcd."""
import math
from xml.sax.saxutils import escape

from results import number

WIDTH, LABELS, MARGIN, TOP, ROW = 760, 330, 56, 62, 24
WIN, LOSS = "#0072b2", "#d55e00"


def draw(advantages: dict[str, float]) -> str:
    """Returns an SVG file. An advantage above 1 is a win for Quorate."""
    logs = {label: math.log(value) for label, value in sorted(advantages.items(), key=lambda row: -row[1])}
    low, high = min(0, *logs.values()), max(0.1, *logs.values())
    unit = (WIDTH - LABELS - 2 * MARGIN) / (high - low)
    axis, height = LABELS + MARGIN - low * unit, TOP + ROW * len(logs) + 12
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" '
             'font-size="13">',
             f'<rect width="{WIDTH}" height="{height}" fill="#fff"/>',
             f'<text x="{WIDTH // 2}" y="24" text-anchor="middle" font-weight="bold">'
             'How many times better or worse Quorate is than etcd, on a logarithmic scale</text>',
             f'<text x="{axis - 8:.0f}" y="{TOP - 10}" text-anchor="end" fill="{LOSS}">worse</text>',
             f'<text x="{axis + 8:.0f}" y="{TOP - 10}" fill="{WIN}">better</text>']
    for row, (label, log) in enumerate(logs.items()):
        y, end = TOP + ROW * row, axis + log * unit
        color, anchor, gap = (WIN, "start", 6) if log >= 0 else (LOSS, "end", -6)
        lines += [f'<text x="{LABELS}" y="{y + 14}" text-anchor="end">{escape(label)}</text>',
                  f'<rect x="{min(axis, end):.0f}" y="{y}" width="{abs(end - axis):.0f}" height="18" fill="{color}"/>',
                  f'<text x="{end + gap:.0f}" y="{y + 14}" text-anchor="{anchor}">{number(math.exp(abs(log)))}x</text>']
    lines.append(f'<path d="M{axis:.0f} {TOP - 22}V{height - 10}" stroke="#444"/>')
    return "\n".join([*lines, "</svg>", ""])
