"""Show the records that a doubt holds, and release or withhold them."""
