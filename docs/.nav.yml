nav:
  - Home: index.md
  - getting-started
  - concepts
  - guides
  - reference
  - development
