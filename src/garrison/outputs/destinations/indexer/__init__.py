"""`<indexer>`: alerts as documents of OpenSearch or Elasticsearch."""
