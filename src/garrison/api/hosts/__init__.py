"""Operations on the states of hosts: inventory, files, assessment and rootcheck, now and in the past."""
