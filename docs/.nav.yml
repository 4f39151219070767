use_index_title: true
nav:
  - Home: index.md
  - getting-started
  - concepts
  - guides
  - reference
  - development
