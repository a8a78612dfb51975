from django.db import models


class Stamped(models.Model):
    created_at = models.DateTimeField(auto_now_add=True)
    updated_at = models.DateTimeField(auto_now=True, db_index=True)

    class Meta:
        abstract = True
        ordering = ("id",)


class Clinic(Stamped):
    name = models.CharField(max_length=200)
    oid = models.CharField(max_length=80, unique=True)
    address = models.CharField(max_length=200, blank=True)
    is_active = models.BooleanField(default=True)


class Doctor(Stamped):
    clinic = models.ForeignKey(Clinic, models.PROTECT)
    last_name = models.CharField(max_length=60)
    first_name = models.CharField(max_length=60)
    middle_name = models.CharField(max_length=60, blank=True)
    snils = models.CharField(max_length=11, unique=True)
    specialty = models.CharField(max_length=80)
    room = models.CharField(max_length=10, blank=True)


class Patient(Stamped):
    last_name = models.CharField(max_length=60)
    first_name = models.CharField(max_length=60)
    middle_name = models.CharField(max_length=60, blank=True)
    birth_date = models.DateField()
    gender = models.CharField(max_length=1, choices=[("M", "Male"), ("F", "Female")])
    policy_number = models.CharField(max_length=16, unique=True)
    snils = models.CharField(max_length=11, blank=True)
    phone = models.CharField(max_length=20, blank=True)
    email = models.EmailField(blank=True)
    is_active = models.BooleanField(default=True)


class Slot(Stamped):
    doctor = models.ForeignKey(Doctor, models.CASCADE)
    start = models.DateTimeField()
    end = models.DateTimeField()
    is_booked = models.BooleanField(default=False)


class Appointment(Stamped):
    patient = models.ForeignKey(Patient, models.CASCADE)
    slot = models.ForeignKey(Slot, models.PROTECT)
    status = models.CharField(
        max_length=12,
        default="scheduled",
        choices=[(name, name) for name in ("scheduled", "completed", "no_show", "cancelled")],
    )
    notes = models.TextField(blank=True)


class LabResult(Stamped):
    patient = models.ForeignKey(Patient, models.CASCADE)
    test_name = models.CharField(max_length=200)
    status = models.CharField(
        max_length=12, choices=[(one, one) for one in ("preliminary", "final", "cancelled")]
    )
    collected_at = models.DateTimeField()
    conclusion = models.TextField(blank=True)


class LabValue(Stamped):
    result = models.ForeignKey(LabResult, models.CASCADE, related_name="values")
    name = models.CharField(max_length=100)
    value = models.DecimalField(max_digits=10, decimal_places=3)
    unit = models.CharField(max_length=20, blank=True)
    ref_low = models.DecimalField(max_digits=10, decimal_places=3, null=True, blank=True)
    ref_high = models.DecimalField(max_digits=10, decimal_places=3, null=True, blank=True)


class Vaccination(Stamped):
    patient = models.ForeignKey(Patient, models.CASCADE)
    vaccine_name = models.CharField(max_length=100)
    disease = models.CharField(max_length=100)
    date = models.DateField()
    dose_number = models.PositiveSmallIntegerField(default=1)
    lot_number = models.CharField(max_length=30, blank=True)
