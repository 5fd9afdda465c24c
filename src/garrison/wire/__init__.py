"""Encoders and decoders for the Wazuh agent protocol. Pure; no module here touches a socket."""
