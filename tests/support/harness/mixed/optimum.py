"""The exact price of the cheapest nodes that hold a set of pods."""

from collections import Counter
from functools import lru_cache

import highspy

CACHED_POD_SETS = 4096


def optimum_usd_per_hour(shapes, pools):
    return _solve(tuple(sorted(shapes)), tuple(pools))


@lru_cache(CACHED_POD_SETS)
def _solve(shapes, pools):
    """Choose how many nodes to fill in each possible way, as an integer program."""
    demand = Counter(shapes)
    solver = highspy.Highs()
    solver.silent()
    solver.setOptionValue("mip_rel_gap", 0)
    # This heuristic only finds a first solution, and costs more time than it saves.
    solver.setOptionValue("mip_heuristic_run_feasibility_jump", False)  # noqa: FBT003
    columns = [
        (filling, solver.addIntegral(obj=pool.usd_per_hour))
        for pool in pools
        for filling in _maximal_fillings(pool, demand)
    ]
    for shape, count in demand.items():
        places = solver.qsum(filling.count(shape) * nodes for filling, nodes in columns)
        solver.addConstr(places >= count)
    solver.run()
    assert solver.getModelStatus() == highspy.HighsModelStatus.kOptimal
    return solver.getObjectiveValue()


def _maximal_fillings(pool, demand):
    fillings = [()]
    for shape, count in demand.items():
        for filling in fillings.copy():
            for more in range(1, count + 1):
                extended = filling + (shape,) * more
                if not pool.holds(extended):
                    break
                fillings.append(extended)
    for filling in fillings:
        remaining = (shape for shape, count in demand.items() if filling.count(shape) < count)
        if not any(pool.holds((*filling, shape)) for shape in remaining):
            yield filling
