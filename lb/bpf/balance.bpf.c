/* The cgroup programs of the bpf driver. They replace a VIP with a backend's address in the socket
 * call, so packets need no NAT. They act in one network namespace only, and leave unknown and
 * suspected VIPs to nftables. Map and program names are pinned, so they must not change. */
#include "layout.h"

#include <linux/bpf.h>
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#define PROTOCOL_TCP 6
#define PROTOCOL_UDP 17
#define SECOND 1000000000ULL
/* After a failed connection, nftables balances the VIP for 10 s. The period doubles with each
 * failure, up to 320 s, and is reset after 320 s without a failure. */
#define FIRST_HOLD (10 * SECOND)
#define MAX_DOUBLINGS 5
#define STRIKE_EXPIRY (320 * SECOND)

typedef struct muster_bpf_endpoint endpoint;

/* The SO_NETNS_COOKIE of the namespace to balance in. The daemon sets it before loading. */
const volatile __u64 our_namespace = 0;

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, MUSTER_BPF_MAX_VIPS);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct muster_bpf_endpoint);
  __type(value, struct muster_bpf_vip);
} vips SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, MUSTER_BPF_MAX_SLOTS);
  __uint(map_flags, BPF_F_NO_PREALLOC);
  __type(key, struct muster_bpf_slot_key);
  __type(value, struct muster_bpf_slot);
} slots SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_LRU_HASH);
  __uint(max_entries, MUSTER_BPF_MAX_FLOWS);
  __type(key, struct muster_bpf_flow_key);
  __type(value, struct muster_bpf_endpoint);
} flows SEC(".maps");

/* The VIP and backend of each connected socket, keyed by socket cookie. Socket-local storage would
 * add 0.3 us per connection, and sock_diag does not report it (Linux 6.18). */
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, MUSTER_BPF_MAX_DIALLED);
  __type(key, __u64);
  __type(value, struct muster_bpf_peer);
} dialled SEC(".maps");

/* The first VIPs that these programs have balanced. While it contains no app's VIP, the daemon need
 * not read the counters in `slots`. */
struct {
  __uint(type, BPF_MAP_TYPE_HASH);
  __uint(max_entries, MUSTER_BPF_MAX_USED);
  __type(key, struct muster_bpf_endpoint);
  __type(value, __u32);
} used SEC(".maps");

struct {
  __uint(type, BPF_MAP_TYPE_ARRAY);
  __uint(max_entries, 1);
  __type(key, __u32);
  __type(value, struct muster_bpf_about);
} about SEC(".maps");

static __always_inline int endpoints_equal(const endpoint *a, const endpoint *b) {
  return a->address[0] == b->address[0] && a->address[1] == b->address[1] &&
         a->address[2] == b->address[2] && a->address[3] == b->address[3] && a->port == b->port &&
         a->family == b->family;
}

/* Returns the address argument of the socket call. IPv4-mapped addresses are converted to IPv4. */
static __always_inline endpoint get_address4(struct bpf_sock_addr *ctx) {
  endpoint target = {};
  target.address[0] = ctx->user_ip4;
  target.port = (__u16)ctx->user_port;
  target.protocol = (__u8)ctx->protocol;
  target.family = 4;
  return target;
}
static __always_inline endpoint get_address6(struct bpf_sock_addr *ctx) {
  endpoint target = {};
  const __u32 last = ctx->user_ip6[3];
  target.address[0] = ctx->user_ip6[0];
  target.address[1] = ctx->user_ip6[1];
  target.address[2] = ctx->user_ip6[2];
  target.port = (__u16)ctx->user_port;
  target.protocol = (__u8)ctx->protocol;
  if (target.address[0] == 0 && target.address[1] == 0 && target.address[2] == bpf_htonl(0xffff)) {
    target.address[0] = last;
    target.address[2] = 0;
    target.family = 4;
  } else {
    target.address[3] = last;
    target.family = 6;
  }
  return target;
}
static __always_inline void set_address4(struct bpf_sock_addr *ctx, const endpoint *target) {
  ctx->user_ip4 = target->address[0];
  ctx->user_port = target->port;
}
static __always_inline void set_address6(struct bpf_sock_addr *ctx, const endpoint *target) {
  const int mapped = target->family == 4;
  ctx->user_ip6[0] = mapped ? 0 : target->address[0];
  ctx->user_ip6[1] = mapped ? 0 : target->address[1];
  ctx->user_ip6[2] = mapped ? bpf_htonl(0xffff) : target->address[2];
  ctx->user_ip6[3] = mapped ? target->address[0] : target->address[3];
  ctx->user_port = target->port;
}

static __always_inline int should_balance(struct bpf_sock_addr *ctx) {
  return (ctx->protocol == PROTOCOL_TCP || ctx->protocol == PROTOCOL_UDP) &&
         bpf_get_netns_cookie(ctx) == our_namespace;
}

/* TCP picks a random slot. UDP hashes the socket, so that its datagrams reach one backend. */
static __always_inline __u32 slot_hash(struct bpf_sock_addr *ctx) {
  if (ctx->protocol == PROTOCOL_TCP) return bpf_get_prandom_u32();
  __u64 socket = bpf_get_socket_cookie(ctx) * 0x9e3779b97f4a7c15ULL;
  return (__u32)(socket >> 32);
}

/* Selects a slot and its backend for `vip`. Returns null to leave the VIP to nftables. */
static __always_inline struct muster_bpf_slot *choose_slot(struct bpf_sock_addr *ctx,
                                                      const endpoint *vip, endpoint *backend) {
  struct muster_bpf_vip *entry = bpf_map_lookup_elem(&vips, vip);
  if (!entry || entry->slots == 0) return 0;
  if (entry->suspect_until != 0 && entry->suspect_until > bpf_ktime_get_ns()) return 0;
  struct muster_bpf_slot_key key = {.vip = *vip};
  key.index = slot_hash(ctx) % entry->slots;
  struct muster_bpf_slot *slot = bpf_map_lookup_elem(&slots, &key);
  if (!slot) return 0;
  *backend = slot->backend;
  barrier();
  if (*(volatile __u32 *)&slot->mark != entry->mark) return 0;
  return slot;
}

static __always_inline void count_connection(struct muster_bpf_slot *slot, const endpoint *vip) {
  const __u32 present = 1;
  if (slot->connections == 0) bpf_map_update_elem(&used, vip, &present, BPF_NOEXIST);
  __sync_fetch_and_add(&slot->connections, 1);
}

/* The socket addresses `target` directly, so responses from there must no longer show a VIP. */
static __always_inline void forget_flow(struct bpf_sock_addr *ctx, const endpoint *target) {
  const struct muster_bpf_flow_key key = {.socket = bpf_get_socket_cookie(ctx), .backend = *target};
  /* Unlike the deletion, the lookup takes no lock. */
  if (bpf_map_lookup_elem(&flows, &key)) bpf_map_delete_elem(&flows, &key);
}

static __always_inline int translate_connect(struct bpf_sock_addr *ctx, const endpoint *vip,
                                      endpoint *backend) {
  const __u64 socket = bpf_get_socket_cookie(ctx);
  /* nftables balances connected UDP sockets, because only it can move them to another backend. */
  if (ctx->protocol == PROTOCOL_UDP) {
    forget_flow(ctx, vip);
    return 0;
  }
  struct muster_bpf_slot *slot = choose_slot(ctx, vip, backend);
  if (!slot) return 0;
  const struct muster_bpf_peer peer = {.vip = *vip, .backend = *backend};
  if (bpf_map_update_elem(&dialled, &socket, &peer, BPF_ANY) != 0) return 0;  /* the map is full */
  count_connection(slot, vip);
  return 1;
}

static __always_inline int translate_send(struct bpf_sock_addr *ctx, const endpoint *vip,
                                   endpoint *backend) {
  struct muster_bpf_slot *slot = choose_slot(ctx, vip, backend);
  if (!slot) {
    forget_flow(ctx, vip);
    return 0;
  }
  struct muster_bpf_flow_key key = {.socket = bpf_get_socket_cookie(ctx), .backend = *backend};
  const endpoint *known = bpf_map_lookup_elem(&flows, &key);
  if (known && endpoints_equal(known, vip)) return 1;
  if (bpf_map_update_elem(&flows, &key, vip, BPF_ANY) != 0) return 0;
  count_connection(slot, vip);
  return 1;
}

/* Finds the VIP that the socket must see in place of the backend `from`. */
static __always_inline int translate_peer(struct bpf_sock_addr *ctx, const endpoint *from,
                                     endpoint *vip) {
  const __u64 socket = bpf_get_socket_cookie(ctx);
  const struct muster_bpf_peer *peer = bpf_map_lookup_elem(&dialled, &socket);
  if (peer && endpoints_equal(&peer->backend, from)) {
    *vip = peer->vip;
    return 1;
  }
  if (ctx->protocol != PROTOCOL_UDP) return 0;
  struct muster_bpf_flow_key key = {.socket = socket, .backend = *from};
  const endpoint *known = bpf_map_lookup_elem(&flows, &key);
  if (!known) return 0;
  *vip = *known;
  return 1;
}

#define PROGRAM(hook, translate, family)                      \
  SEC("cgroup/" #hook #family)                             \
  int hook##family(struct bpf_sock_addr *ctx) {            \
    if (!should_balance(ctx)) return 1;                           \
    const endpoint requested = get_address##family(ctx);           \
    endpoint replacement = {};                                 \
    if (translate(ctx, &requested, &replacement)) set_address##family(ctx, &replacement); \
    return 1;                                              \
  }

PROGRAM(connect, translate_connect, 4)
PROGRAM(connect, translate_connect, 6)
PROGRAM(sendmsg, translate_send, 4)
PROGRAM(sendmsg, translate_send, 6)
PROGRAM(recvmsg, translate_peer, 4)
PROGRAM(recvmsg, translate_peer, 6)
PROGRAM(getpeername, translate_peer, 4)
PROGRAM(getpeername, translate_peer, 6)

/* Hands a VIP to nftables temporarily after a connect() timed out or was refused. nftables retries
 * another backend within the same connect(), and detects which backend has failed. */
static __always_inline void suspect(const endpoint *vip) {
  struct muster_bpf_vip *entry = bpf_map_lookup_elem(&vips, vip);
  if (!entry) return;
  const __u64 now = bpf_ktime_get_ns();
  const __u64 before = entry->suspect_until;
  if (before > now) return;
  const __u32 strikes = before != 0 && now - before < STRIKE_EXPIRY ? entry->strikes : 0;
  entry->strikes = strikes < MAX_DOUBLINGS ? strikes + 1 : MAX_DOUBLINGS;
  entry->suspect_until = now + (FIRST_HOLD << (strikes < MAX_DOUBLINGS ? strikes : MAX_DOUBLINGS));
  __sync_fetch_and_add(&entry->suspicions, 1);
}

SEC("cgroup/sock_release")
int release(struct bpf_sock *ctx) {
  if (ctx->protocol != PROTOCOL_TCP && ctx->protocol != PROTOCOL_UDP) return 1;
  const __u64 socket = bpf_get_socket_cookie(ctx);
  /* A client that closes its socket before the first SYN retransmission (after 1 s) is visible only
   * here, because its map entry is deleted next. */
  if (ctx->protocol == PROTOCOL_TCP && ctx->state == BPF_TCP_SYN_SENT) {
    const struct muster_bpf_peer *peer = bpf_map_lookup_elem(&dialled, &socket);
    if (peer) {
      const endpoint vip = peer->vip;
      suspect(&vip);
    }
  }
  bpf_map_delete_elem(&dialled, &socket);
  return 1;
}

SEC("sockops")
int watch(struct bpf_sock_ops *ctx) {
  const __u32 op = ctx->op;
  if (op != BPF_SOCK_OPS_TCP_CONNECT_CB && op != BPF_SOCK_OPS_RTO_CB &&
      op != BPF_SOCK_OPS_STATE_CB) {
    return 1;
  }
  if (op == BPF_SOCK_OPS_STATE_CB && ctx->args[1] != BPF_TCP_CLOSE) return 1;
  if (op == BPF_SOCK_OPS_RTO_CB && ctx->state != BPF_TCP_SYN_SENT) return 1;
  const __u64 socket = bpf_get_socket_cookie(ctx);
  const struct muster_bpf_peer *peer = bpf_map_lookup_elem(&dialled, &socket);
  if (!peer) return 1;
  if (op == BPF_SOCK_OPS_TCP_CONNECT_CB) {
    /* Preserve the callbacks that other programs have enabled. */
    bpf_sock_ops_cb_flags_set(ctx, (int)ctx->bpf_sock_ops_cb_flags | BPF_SOCK_OPS_RTO_CB_FLAG |
                                       BPF_SOCK_OPS_STATE_CB_FLAG);
    return 1;
  }
  const endpoint vip = peer->vip;
  if (op == BPF_SOCK_OPS_RTO_CB || ctx->args[0] == BPF_TCP_SYN_SENT) suspect(&vip);
  /* Kernel sockets, such as MPTCP subflows, never reach release(). */
  if (op == BPF_SOCK_OPS_STATE_CB) bpf_map_delete_elem(&dialled, &socket);
  return 1;
}

/* These programs use no GPL-only helpers. */
char license_text[] SEC("license") = "Apache-2.0";
