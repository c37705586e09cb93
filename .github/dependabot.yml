version: 2
updates:
  # One group for both modules, because their shared dependencies must have the same versions.
  - {package-ecosystem: gomod, directories: [/, /tests], schedule: {interval: weekly}, groups: {modules: {patterns: ["*"]}}}
  - {package-ecosystem: gomod, directory: /tools, schedule: {interval: monthly}, groups: {tools: {patterns: ["*"]}}}
  - {package-ecosystem: github-actions, directory: /, schedule: {interval: weekly}}
  - {package-ecosystem: docker, directories: [/, /docs/examples/ordering, /docs/examples/orders], schedule: {interval: weekly}}
  - {package-ecosystem: pip, directory: /site, schedule: {interval: monthly}}
