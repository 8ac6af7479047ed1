"""The backend that runs actors in a cluster, through Substrate's Control API."""
