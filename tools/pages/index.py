"""The home page, which lists every page by its title."""

SECTIONS = ("getting-started", "concepts", "guides", "reference", "development")


def pages(docs):
    blocks = ["# Springtide", "Elastic scheduling for GPU and NPU clusters on Kubernetes."]
    for section in SECTIONS:
        paths = [*docs.glob(f"{section}/*.md"), *docs.glob(f"{section}/*/index.md")]
        links = [f"- [{_title(path)}]({path.relative_to(docs).as_posix()})" for path in paths]
        blocks += [f"## {section.replace('-', ' ').capitalize()}", "\n".join(sorted(links))]
    return {"index.md": blocks}


def _title(path):
    return path.read_text("utf-8").partition("\n")[0].removeprefix("# ")
