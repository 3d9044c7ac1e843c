"""How the benchmarks print their figures: each is a median with its range. Scripts in other folders import a link to this file."""

from collections.abc import Iterable, Sequence
from statistics import median

# The fewest runs behind a published figure.
ROUNDS = 3


def median_and_range(values: Iterable[float], digits: int = 0) -> str:
    """`1,200 (1,150 to 1,310)`"""
    ordered = sorted(values)
    return f"{median(ordered):,.{digits}f} ({ordered[0]:,.{digits}f} to {ordered[-1]:,.{digits}f})"


def ratio_and_range(ours: Sequence[float], theirs: Sequence[float], digits: int = 2) -> str:
    """The ratio of the medians, and the range of the ratios within a round: `**0.87** (0.80 to 0.92)`"""
    rounds = [mine / other for mine, other in zip(ours, theirs, strict=True)]
    return f"**{median(ours) / median(theirs):.{digits}f}** ({min(rounds):.{digits}f} to {max(rounds):.{digits}f})"


def unreliable_runs(late: int, failed: int = 0) -> str:
    """A suffix for the name of a row, which counts the runs with a late generator and those with failed requests."""
    counts = {"late": late, "with failed requests": failed}
    return "".join(f" (runs {what}: {count})" for what, count in counts.items() if count)


def row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def head(*cells: str) -> None:
    row(*cells)
    print("|---" * len(cells) + "|")
