"""Appointments: the times that can be booked, and the bookings that need more than their own pair."""
