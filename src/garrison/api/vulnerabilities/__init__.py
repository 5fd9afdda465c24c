"""Operations on findings, decisions and the feed. See docs/vulnerabilities.md."""
