"""Alerts as records of a Kafka topic."""
