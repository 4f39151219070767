"""The exact price of the cheapest nodes that hold a set of pods."""

from collections import Counter

import highspy


def optimum_usd_per_hour(shapes, pools):
    """Choose how many nodes to fill in each possible way, as an integer program."""
    demand = Counter(shapes)
    solver = highspy.Highs()
    solver.silent()
    solver.setOptionValue("mip_rel_gap", 0)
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
        extended = (filling + (shape,) * more for filling in fillings for more in range(count + 1))
        fillings = list(filter(pool.holds, extended))
    for filling in fillings:
        if not any(pool.holds((*filling, shape)) for shape in demand - Counter(filling)):
            yield filling
