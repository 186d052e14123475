//! Answers for operators: node, network, peers, tokens, audit, backup, archive and health.
