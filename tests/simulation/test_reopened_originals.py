"""An audit finds a visit that stands under a previous ID although polling has ignored it."""

from simulation.documents import slot_fields, status_of
from simulation.lasting_installation import DOCTOR, installation


def test_repair_shows_an_original_that_was_reopened_before_its_successor_changed(tmp_path):
    with installation(tmp_path, "emias") as site:
        clinic = site.clinic.system

        def save(ref, **changes):
            site.loop.jump(60)
            clinic.user_update("visits", ref, clinic.doc("visits", ref) | changes)

        def run(command, **arguments):
            site.loop.jump(600)
            return site.command(command, **arguments)[0]

        site.add_booking()
        run("sync")
        (original,) = clinic.live_refs("visits")
        moved = (
            clinic.doc("visits", original) | slot_fields(False, (2, 9, 0, DOCTOR)) | {"movedFrom": original}
        )
        successor = clinic.user_create("visits", moved)
        save(original, status="CANCELLED", movedTo=successor)
        assert (run("sync"), run("audit")) == (0, 0)
        save(original, status="BOOKED")
        save(successor, status="CANCELLED")
        site.run(lambda: site.app.engine.pollers["emias"].read_records([("visit", successor)]))
        assert (run("sync"), run("audit")) == (0, 1)
        run("audit", repair=True)
        assert (run("sync"), run("audit")) == (0, 0)
        copies = [site.portal.doc("visits", ref) for ref in site.portal.live_refs("visits")]
        assert sorted(status_of("gosuslugi", copy) for copy in copies) == ["booked", "cancelled"]
