"""The web console, whose pages display and manage the cluster.

The console has no rights and no data of its own. Every page calls the HTTP API with the user's token (`ports.ApiCaller`,
`visit.Visit`). `application` finds the page of a request, `pages/` has one module for each topic, `templates/` the
HTML, `static/` scripts and styles, and `locale/` the translations.
"""
