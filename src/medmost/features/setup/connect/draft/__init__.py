"""`medmost system draft`: a first system file and mapping overlays from a description of an API."""
