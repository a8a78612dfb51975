"""Show the records that await a review, and release or withhold them."""
