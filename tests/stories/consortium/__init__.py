"""Stories of a consortium of two to five firms, whose founder is selfish."""
