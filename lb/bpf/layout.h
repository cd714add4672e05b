/* The map layouts shared by balance.bpf.c and lb/io/bpf/table.cpp. Must compile as C and C++. */
#ifndef MUSTER_LB_BPF_LAYOUT_H
#define MUSTER_LB_BPF_LAYOUT_H

#include <linux/types.h>

enum {
  MUSTER_BPF_MAX_VIPS = 131072,  /* more than VipTable::kMaxVips */
  MUSTER_BPF_MAX_SLOTS = 524288,  /* nftables balances the VIPs that do not fit */
  MUSTER_BPF_MAX_DIALLED = 65536,  /* connected sockets; nftables balances the excess */
  MUSTER_BPF_MAX_USED = 8,  /* more than the self-test's four VIPs */
  MUSTER_BPF_MAX_FLOWS = 65536  /* unconnected UDP flows; the oldest are evicted */
};

/* All fields are in network byte order. An IPv4 address uses the first word; the rest are 0. */
struct muster_bpf_endpoint {
  __u32 address[4];
  __u16 port;
  __u8 protocol; /* IPPROTO_TCP or IPPROTO_UDP */
  __u8 family;   /* 4 or 6 */
};

/* The value of the map `vips`. nftables balances the VIPs that are not in this map. */
struct muster_bpf_vip {
  __u32 slots;
  __u32 mark;  /* must equal the mark of each of its slots */
  __u32 strikes; /* recent connection failures; each doubles the fallback period */
  __u32 suspicions;  /* fallbacks to nftables since this entry was written */
  __u64 suspect_until;  /* end of the current fallback, in monotonic nanoseconds */
};

/* Map `slots`. */
struct muster_bpf_slot_key {
  struct muster_bpf_endpoint vip;
  __u32 index;
};
struct muster_bpf_slot {
  struct muster_bpf_endpoint backend;
  __u32 mark;  /* detects an element that was freed and reused during a read */
  __u64 connections;
};

/* The value of the map `dialled`: the VIP that a socket connected to, and its actual backend. The
 * map survives upgrades if its value size is unchanged, so a new layout needs a new size. */
struct muster_bpf_peer {
  struct muster_bpf_endpoint vip;
  struct muster_bpf_endpoint backend;
};

/* The key of the map `flows`, which stores the VIP for unconnected UDP sockets. */
struct muster_bpf_flow_key {
  __u64 socket;
  struct muster_bpf_endpoint backend;
  __u32 zero;
};

/* The only element of the map `about`, which tells whether the pinned programs are up to date. */
struct muster_bpf_about {
  __u64 fingerprint;
  __u64 cgroup;
};

#endif
