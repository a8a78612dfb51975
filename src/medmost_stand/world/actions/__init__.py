"""The actions of simulated users in each system."""
