"""Draws the plots of docs/reference/performance.md from the figures in its rows."""

import re
from pathlib import Path

import matplotlib.pyplot as plt  # type: ignore[import-not-found, unused-ignore]

DOCS = Path(__file__).resolve().parent.parent / "docs"
BLUE, GREY, LIGHT_GREY, ORANGE = "#1f66b3", "#6b7280", "#c3c8d0", "#d9730d"
WORK = ["Encrypt", "Decrypt", "data key", "P-256 Sign", "RSA-2048 Sign"]
ROUTES = ["the leader", "a follower", "all three"]
LOADS = [10, 30, 50, 70, 85]


def numbers(measurement: str) -> list[float]:
    """Returns the numbers in the cells of a row."""
    page = (DOCS / "reference/performance.md").read_text()
    [cells] = re.findall(rf"^\| {re.escape(measurement)} \| (.+) \|$", page, re.MULTILINE)
    if "not measured" in cells:
        raise SystemExit(f"error: the row {measurement!r} is empty; run its benchmark first")
    return [float(cell.replace(",", "")) for cell in cells.split("|")]


def draw_bars(title: str, names: list[str], sides: dict[str, tuple[str, list[float]]]) -> None:
    """Draws a group of bars for each name. `sides` has the colour and the rates of each product."""
    height = 0.8 / len(sides)
    for at, (label, (colour, rates)) in enumerate(sides.items()):
        places = [place + at * height for place in range(len(names))]
        bars = plt.barh(places, rates, height, label=label, color=colour)
        plt.bar_label(bars, [f"{round(rate, -1):,.0f}" for rate in rates], padding=3, fontsize=8)
    plt.yticks([place + 0.4 - height / 2 for place in range(len(names))], names)
    plt.gca().invert_yaxis()
    plt.margins(x=0.15)
    plt.title(title, loc="left")
    plt.legend(loc="upper center", bbox_to_anchor=(0.5, -0.08), ncols=len(sides), frameon=False)


def draw_peers() -> None:
    plt.figure(figsize=(10, 4.2))
    plt.subplot(1, 5, (1, 3))
    rows = [numbers(f"{work} beside OpenBao") for work in WORK]
    sides = {
        "Keystead": (BLUE, [row[0] for row in rows]),
        "OpenBao, root token": (GREY, [row[0] / row[1] for row in rows]),
        "OpenBao, policy and audit file": (LIGHT_GREY, [row[0] / row[2] for row in rows]),
    }
    draw_bars("Calls per second on one node", WORK, sides)
    plt.subplot(1, 5, (4, 5))
    rows = [numbers(f"changes through {route}") for route in ROUTES]
    sides = {
        "Keystead": (BLUE, [row[0] for row in rows]),
        "etcd": (GREY, [row[0] / row[1] for row in rows]),
    }
    draw_bars("Changes per second, through", ROUTES, sides)
    save("peers.svg")


def draw_latency() -> None:
    plt.figure(figsize=(7, 3.4))
    # Not full load: it has no set rate, so its late calls do not count as late.
    rates, p50, p99 = zip(*(numbers(f"{load} % of full load") for load in LOADS), strict=True)
    for label, latencies, colour in [("p99", p99, ORANGE), ("p50", p50, BLUE)]:
        plt.plot(rates, latencies, marker="o", label=label, color=colour)
    plt.title("Latency of Encrypt on one node", loc="left")
    plt.xlabel("calls per second")
    plt.ylabel("ms")
    plt.xlim(left=0)
    plt.yscale("log")
    plt.yticks([0.1, 0.3, 1, 3, 10, 30, 100], ["0.1", "0.3", "1", "3", "10", "30", "100"])
    plt.grid(alpha=0.3)
    plt.legend(frameon=False)
    save("latency.svg")


def save(name: str) -> None:
    (DOCS / "images").mkdir(exist_ok=True)
    plt.tight_layout()
    plt.savefig(DOCS / "images" / name, metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    plt.rc("svg", fonttype="none", hashsalt="keystead")
    plt.rc("axes.spines", top=False, right=False)
    draw_peers()
    draw_latency()
