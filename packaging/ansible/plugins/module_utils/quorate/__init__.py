"""What the playbooks' modules share. The machines may have Python 3.9."""
