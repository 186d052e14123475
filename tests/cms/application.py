"""A Wagtail site. Usage: application.py PORT install|upgrade|work"""

import json
import sys

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection

APPS = [
    *(f"wagtail.contrib.{name}" for name in ("forms", "redirects", "search_promotions")),
    *(f"wagtail.{name}" for name in ("embeds", "users", "documents", "images", "search", "admin")),
    "wagtail",
    "taggit",
    *(f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions", "postgres")),
]


def install() -> None:
    """Makes the schema of Wagtail's first migrations. Today's models do not fit it, so SQL inserts the rows."""
    call_command("migrate", "wagtailcore", "0001_squashed", verbosity=0)
    for app in ("wagtailsearch", "wagtailforms", "wagtailredirects", "wagtailusers", "sessions", "taggit"):
        call_command("migrate", app, "0001", verbosity=0)
    with connection.cursor() as cursor:
        # Later migrations drop the first table, and turn the documents of the other two into jsonb.
        cursor.execute("insert into wagtailsearch_query (query_string) values ('bread')")
        for length in (10, 100_000):
            document = json.dumps({"title": "Café", "content_type": 1, "weight": 1e-7, "body": "x" * length})
            cursor.execute(
                "insert into wagtailcore_pagerevision (submitted_for_moderation, created_at, content_json, page_id) "
                "values (false, now(), %s, 2)",
                [document],
            )
            cursor.execute(
                "insert into wagtailforms_formsubmission (form_data, submit_time, page_id) values (%s, now(), 2)",
                [document],
            )


def upgrade() -> None:
    call_command("migrate", verbosity=0)


def work() -> None:
    """An editor publishes, revises, copies and deletes pages."""
    # Django lets a program import models only after its setup.
    from django.contrib.auth.models import User
    from wagtail.models import Page

    editor = User.objects.create_superuser("editor")
    home = Page.objects.get(depth=2)
    for title in ("Bread", "Cake", "Tea"):
        page = home.add_child(instance=Page(title=title))
        page.save_revision(user=editor).publish(user=editor)
        page.search_description = f"{title} " * 30_000
        page.save_revision(user=editor).publish(user=editor)
    Page.objects.get(slug="cake").copy(update_attrs={"slug": "pie"}, user=editor)
    Page.objects.get(slug="tea").delete(user=editor)


if __name__ == "__main__":
    port, step = sys.argv[1:]
    database = {"NAME": "site", "USER": "app", "HOST": "127.0.0.1", "PORT": port}
    settings.configure(
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}},
        INSTALLED_APPS=APPS,
        ROOT_URLCONF="wagtail.urls",
        SECRET_KEY="a key for tests",
        STATIC_URL="/static/",
    )
    django.setup()
    {"install": install, "upgrade": upgrade, "work": work}[step]()
