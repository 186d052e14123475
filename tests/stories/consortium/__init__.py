"""Stories of a consortium of two to seven firms, whose founder is selfish."""
