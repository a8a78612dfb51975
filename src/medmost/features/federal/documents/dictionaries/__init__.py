"""Official dictionaries (НСИ) of the Ministry of Health, which provide the codes used in documents."""
