# The settings of Deploy/site/build. hooks.py adds the navigation and the Markdown parser.
site_name: Posthouse
docs_dir: ../../Docs
site_dir: ../../.build/site
use_directory_urls: false
hooks: [hooks.py]

theme:
  name: material
  font: false # The default fonts would come from another host.
  features: [content.code.copy, navigation.footer, search.highlight, toc.integrate]
  custom_dir: theme
extra_css: [tables.css]

plugins:
  - search:
      # Dots and slashes separate words, so that a setting is found with or without its table.
      separator: '[\s\-,:=./()\[\]"]+'
      # The theme searches by prefix, so with a stemmer, "certificate" would not find itself.
      pipeline: [stopWordFilter, trimmer]
      fields:
        title: {boost: 5.0} # With the default, one word in a heading outweighs all others.

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
