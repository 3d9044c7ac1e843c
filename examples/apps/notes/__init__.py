"""A Django site with its stock login, CSRF protection, sessions and generic views."""
