"""Usage: serve.py PORT. Create the database at $CLINIC_DB and serve the API on 127.0.0.1."""

import os
import sys
from pathlib import Path

import django
from django.core.management import call_command

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
new = not Path(os.environ["CLINIC_DB"]).exists()
django.setup()
if new:
    from django.conf import settings
    from django.contrib.auth.models import User

    settings.MIGRATION_MODULES = {"auth": None, "contenttypes": None}
    call_command("migrate", run_syncdb=True, verbosity=0)
    for name in ("medmost", "staff"):
        User.objects.create_user(name, password="Clinic-pass-1")
call_command("runserver", f"127.0.0.1:{sys.argv[1]}", use_reloader=False, skip_checks=True)
