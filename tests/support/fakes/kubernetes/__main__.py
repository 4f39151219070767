"""Keep fake GPU nodes alive until interrupted, for benchmarks and manual tests.

Uses kubectl's current cluster or --kubeconfig. Nodes are named node-0000, node-0001 and so on. They
remain after exit and become NotReady.
"""

import argparse
import asyncio

from springtide.edge.kube import ConnectionOptions, connect
from tests.support.fakes.kubernetes.live_fleet import gpu_node, live_fleet


def main() -> None:
    """Run until interrupted."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.support.fakes.kubernetes", description=__doc__
    )
    parser.add_argument("--kubeconfig", default="", help="of the cluster")
    parser.add_argument("--nodes", type=int, default=50, help="how many (%(default)s)")
    parser.add_argument("--cards", type=int, default=8, help="of each node (%(default)s)")
    parser.add_argument("--beat-s", type=float, default=10, help="between two beats (%(default)s)")
    try:
        asyncio.run(run_nodes(parser.parse_args()))
    except KeyboardInterrupt:
        return


async def run_nodes(args: argparse.Namespace) -> None:
    """Keep the nodes alive."""
    nodes = [gpu_node(f"node-{number:04}", cards=args.cards) for number in range(args.nodes)]
    async with await connect(ConnectionOptions(kubeconfig=args.kubeconfig)) as connection:
        await live_fleet(connection, nodes, beat_s=args.beat_s).run()


if __name__ == "__main__":
    main()
