# Labels the C++ test cases that have a time limit, which a busy machine could miss. tests/run leaves them to
# `tests/stage timing`. CTest reads this file after it has discovered all test cases.
set(lb_cases
  "a connection costs the same among ten thousand VIPs as among ten"
  "no client is refused during a rolling restart of backends that are slow to listen"
  "a VIP's open connections, their bytes and the time to connect are shown"
  "whoever looks sees the connections of this moment")
list(TRANSFORM lb_cases PREPEND "bpf:" OUTPUT_VARIABLE bpf_cases)
set(timing_cases
  ${lb_cases} ${bpf_cases}
  "a few foreign flushes in a row are each mended at once, and a stream of them is not"
  "flushed iptables rules for IPVS are restored within 2 s"
  # gossip
  "100,000 records published and fetched by a newcomer delay no heartbeat"
  "100,000 records of one shard, as VIPs are, delay no heartbeat either"
  # dns
  "nobody answers: SERVFAIL in less than three seconds"
  "a batch of changes is published within five seconds"
  # mesos
  "connection attempts alternate between IPv4 and IPv6"
  "all addresses are tried within the timeout, however many there are"
  "an unresponsive or refusing address does not use up the connect timeout")
set_tests_properties(${timing_cases} PROPERTIES LABELS timing)

# This case can time out on an overloaded machine, so it claims a whole core (see test_slots in common.sh), or runs alone.
set(load_sensitive "many namespaces are served, and a change reaches them all")
set_tests_properties("${load_sensitive}" PROPERTIES PROCESSORS 4)
set_tests_properties("bpf:${load_sensitive}" PROPERTIES RUN_SERIAL TRUE)

# These cases test models and size limits rather than parsers or threads, and take minutes under a sanitizer. The stage asan
# leaves them to asan_full.
set_tests_properties(
  "edge proxy: HAProxy matches the cluster after any sequence of events"
  "edge routes: 10,000 random sets of labels go where marathon-lb's rules send them"
  "edge ownership: with random apps, instance changes cause no reload and no fallthrough"
  "edge ownership: the number of apps without tasks is limited"
  "in an hour of restarts and lost events no healthy instance is excluded"
  "100,000 records in one shard replicate to an existing and a new node"
  "100,000 records in many shards replicate to an existing and a new node"
  "a shard that is full takes changes, and room that was made"
  "two shards for each of 10,000 agents fit, and empty ones take no place from more"
  "more empty shards than are remembered lose the oldest first"
  "waiting tasks are bounded"
  "a flood of names that nobody answers for leaves room for others"
  PROPERTIES LABELS large)
