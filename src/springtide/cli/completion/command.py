"""Options of `springtide completion`."""

from typing import Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import SuggestingChoice

SHELLS: Final = ("bash", "zsh", "fish")

HELP: Final = """Print the completion script for a shell.

\b
  source <(springtide completion bash)                  in ~/.bashrc, bash 4.4 or later
  source <(springtide completion zsh)                   in ~/.zshrc, after compinit
  springtide completion fish | source                   in ~/.config/fish/config.fish

The kubectl plugin needs no script: kubectl's own completion covers it.

Besides commands and options, it completes contexts, namespaces, and the jobs and pods of 'why', by the --kubeconfig,
--context, --as and -n on the line. It reads the metadata of at most 500 objects of a kind. It offers no name if
that takes more than 2 seconds, or if the credential plugin would have to prompt. A word that begins a file's name
is completed as a path.

Exit codes: 0 success, 2 invalid usage.
"""


@click.command(
    "completion", cls=SectionedCommand, help=HELP, short_help="Print a shell completion script."
)
@click.argument("shell", type=SuggestingChoice(SHELLS), metavar=f"{{{'|'.join(SHELLS)}}}")
@click.pass_context
def completion(ctx: click.Context, *, shell: str) -> None:
    # Imported late to keep start-up fast.
    from springtide.cli.completion import run  # noqa: PLC0415

    click.echo(run.script(shell, ctx.find_root().command), nl=False)
