#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"
#include "base/id.hpp"
#include "base/marathon_news.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "base/task.hpp"

/// What one node writes for all to read. A record is one Task, Agent, Framework, Master or VIP
/// allocation; records live in shards, one writer at a time each, and a shard is the unit that
/// is versioned and compared.
namespace muster::cluster {

/// The closed set of what can be wrong with a record. All mean the same to a caller: the record
/// is skipped, counted and named once; whatever stood under its key before stays.
enum class DecodeError : std::uint8_t {
  truncated,
  trailing_bytes,
  unsupported_version,  // written by a muster whose records this one cannot read
  bad_kind,             // a kind that does not belong into that shard, or is not known
  bad_key,
  bad_order,  // fields must ascend; only list fields repeat
  missing_field,
  bad_value,  // a port 0, an unknown enumerator, an address of a wrong length
  too_long,   // text, list or record above its bound
  bad_checksum,
};
std::string_view to_string(DecodeError) noexcept;

inline constexpr std::size_t kMaxTasks = 1'000'000;
inline constexpr std::size_t kMaxOtherRecords = 200'000;  // of each other kind

inline constexpr std::uint8_t kRecordVersion = 1;
inline constexpr std::size_t kMaxRecordBytes = std::size_t{256} * 1024;
/// Of a task: those of one agent share a shard, which has room for a thousand of these.
inline constexpr std::size_t kMaxTaskBytes = std::size_t{64} * 1024;
inline constexpr std::size_t kMaxKeyBytes = 1024;      // Mesos ids are at most 255 octets each
inline constexpr std::size_t kMaxIdBytes = 500;        // two of them and a separator fit a key
inline constexpr std::size_t kMaxTextBytes = 4096;     // names: free text in Mesos
inline constexpr std::size_t kMaxAddresses = 64;       // of one task or agent
inline constexpr std::size_t kMaxPorts = 1024;         // of one task, declared
inline constexpr std::size_t kMaxHostPorts = 4096;     // of one task, from its resources
inline constexpr std::size_t kMaxFormerAddresses = 4;  // of one VIP
inline constexpr std::size_t kMaxPerPort = 64;         // endpoints of one port
inline constexpr std::size_t kMaxVipsPerPort = 256;    // and VIP labels
inline constexpr std::size_t kMaxAppLabels = 1024;     // kept of one app
inline constexpr std::int64_t kMaxRecordTimeMs = std::int64_t{1} << 62;  // leaves room to add to

/// `claims`: what one who published in vain says about VIP addresses it gave; each its own shard.
/// `agent_tasks`: what runs on an agent, written by its speaker: the node beside it.
/// `marathon`: what one Marathon says, written by its watcher: the node that asks it.
/// `external`: the VIPs that a node's configuration declares.
/// `networks`: which node has which subnet of containers' networks, as one node has given them out.
/// `drain`: the DrainRecord of one task, written by the node that last changed it.
enum class ShardKind : std::uint8_t {
  frameworks = 1,
  masters = 2,
  vips = 3,
  agent = 4,
  claims = 5,
  agent_tasks = 6,
  marathon = 7,
  external = 8,
  networks = 9,
  drain = 10,
};

struct ShardId {
  ShardKind kind = ShardKind::frameworks;
  /// Of kinds agent and agent_tasks; of kind marathon, the id of its framework; of kinds external
  /// and networks, that of the node; of kinds claims and drain, whatever tells them apart; else
  /// empty.
  AgentId agent;
  friend auto operator<=>(const ShardId&, const ShardId&) = default;
};

/// Values above the last are kinds of a later version: carried, not understood.
enum class RecordKind : std::uint8_t {
  agent = 1,
  task = 2,
  framework = 3,
  master = 4,
  vip = 5,
  complete = 6,
  speaker = 7,
  watcher = 8,
  checked_task = 9,
  marathon_app = 10,
  subnet = 11,
  instance = 12,
  drain = 13,
  node_address = 16,  // its key is the address; see NodeAddresses
  marathon_connection = 20,
  marathon_app_status = 21,
  marathon_unlisted_task = 25,  // written by 0.4.0, and ignored
  reported_agent = 26,          // its key is the agent ID; see ReportedAgents
  app_fact = 27,                // see daemon::FactRecords
};

struct RecordKey {
  RecordKind kind = RecordKind::task;
  /// Framework id, NUL, task id of a task; the id of an agent or framework; the canonical name of
  /// a VIP; `address:port` of a master; "complete"; "speaker"; "watcher"; the task id of a checked
  /// task; the id of an app; `network/10.0.1.0/24` of a subnet. An instance or a drain has the
  /// same ID as its task.
  std::string id;
  friend auto operator<=>(const RecordKey&, const RecordKey&) = default;
};

/// One change of one record. Without a value: the record goes.
struct RecordWrite {
  ShardId shard;
  RecordKey key;
  std::optional<std::vector<std::byte>> value;
  friend bool operator==(const RecordWrite&, const RecordWrite&) = default;
};

/// What a record says that has just been written: its writer still has it, and nobody need read the
/// record.
struct Said {
  std::size_t write = 0;  // which one, of those that come with it
  std::shared_ptr<Task> task;
};

/// An allocation and what is needed to settle who was first and when it ends.
struct VipRecord {
  VipAllocation allocation;
  std::uint64_t term = 0;          // of the publisher that allocated it
  std::uint64_t sequence = 0;      // counts allocations within a term; the older one wins
  std::int64_t since_seconds = 0;  // Unix time of the allocation
  std::optional<std::int64_t> unused_since_seconds;  // set: no backend since then
  /// What it was reached at before it lost a dispute; served until then, Unix time, and not a
  /// moment longer than somebody publishes.
  std::vector<IpAddress> former;
  std::int64_t former_until_seconds = 0;
  friend auto operator<=>(const VipRecord&, const VipRecord&) = default;
};

/// An agent, and whether the master has lost sight of it while its host lives: what runs there goes
/// on, and takes connections while nothing else is left.
struct AgentRecord : Agent {
  bool unseen = false;
};

/// That a complete state of the cluster has been written, and how many agents a reader must know
/// before its own is complete too (an agent's shard comes whole). One, in shard `masters`.
struct CompleteRecord {
  std::uint64_t agents = 0;
  std::uint64_t speakers = 0;  // which a reader must have heard
  friend auto operator<=>(const CompleteRecord&, const CompleteRecord&) = default;
};

/// That a node is the speaker of an agent: what runs there stands in this record's shard, and is
/// nobody else's to say. One in each shard of kind agent_tasks, written after the tasks.
struct SpeakerRecord {
  std::string node;       // its id; empty: of a node without gossip
  bool resigned = false;  // it does no more: the tasks stand until who publishes has them
  friend auto operator<=>(const SpeakerRecord&, const SpeakerRecord&) = default;
};

/// That a node asks this Marathon for all. One in each shard of kind marathon, written first.
struct WatcherRecord {
  std::string node;         // its id
  std::uint32_t epoch = 0;  // Member::epoch: what it wrote before its last start counts no more
  friend auto operator<=>(const WatcherRecord&, const WatcherRecord&) = default;
};

/// The watcher's connection to a Marathon. After a takeover, the shard can still contain this
/// record and the app statuses, so they apply only while `watcher` is the shard's watcher.
struct ConnectionRecord {
  WatcherRecord watcher;
  MarathonConnection connection;
  friend bool operator==(const ConnectionRecord&, const ConnectionRecord&) = default;
};

/// A part of a network of containers that all nodes have.
struct SubnetKey {
  std::string network;
  Prefix subnet;
  friend auto operator<=>(const SubnetKey&, const SubnetKey&) = default;
};

/// Which node has it.
struct SubnetRecord {
  IpAddress node;
  std::int64_t since_seconds = 0;                    // Unix time; the older one wins
  std::optional<std::int64_t> unused_since_seconds;  // set: the node is gone since then
  /// Of the node's end of the tunnel, six octets, where another program has given it. 0: muster's
  /// own.
  std::uint64_t mac = 0;
  friend bool operator==(const SubnetRecord&, const SubnetRecord&) = default;
};

/// The publisher's decision on a task that may have a successor (see Succession). Stored in the
/// shard of the task's agent.
struct InstanceRecord {
  bool single = false;          // the task has MUSTER_SINGLE and has run
  std::int64_t started_ms = 0;  // Unix time; only for a single task
  bool replaced = false;
  friend bool operator==(const InstanceRecord&, const InstanceRecord&) = default;
};

/// The latest `muster drain` or `muster undrain` of a task. Of two records, the greater one wins.
struct DrainRecord {
  std::int64_t changed_ms = 0;  // Unix time
  bool drained = false;
  friend auto operator<=>(const DrainRecord&, const DrainRecord&) = default;
};

/// Returns the key of a task's record of the kind `instance` or `drain`.
RecordKey mark_key(RecordKind, const TaskKey&);
std::optional<TaskKey> parse_mark_key(const RecordKey&);
ShardId drain_shard(const TaskKey&);
std::vector<std::byte> encode(const InstanceRecord&);
std::vector<std::byte> encode(const DrainRecord&);
Result<InstanceRecord, DecodeError> decode_instance(std::span<const std::byte>);
Result<DrainRecord, DecodeError> decode_drain(std::span<const std::byte>);

ShardId shard_of(const Task&);
ShardId shard_of(const Agent&);
RecordKey record_key(const TaskKey&);
RecordKey record_key(const AgentId&);
RecordKey record_key(const FrameworkId&);
RecordKey record_key(const Endpoint& master);
RecordKey record_key(const VipName&);
RecordKey complete_key();
RecordKey speaker_key();
ShardId marathon_shard(const FrameworkId&);
RecordKey watcher_key();
RecordKey checked_key(const TaskId&);
RecordKey app_key(const MarathonApp&);
RecordKey app_status_key(const std::string& app_id);
RecordKey connection_key();
RecordKey record_key(const SubnetKey&);
std::optional<SubnetKey> parse_subnet_key(const RecordKey&);
std::optional<TaskKey> parse_task_key(const RecordKey&);
/// Whether it stands in a shard that such records belong to; of a kind of a later version: it does.
/// Tasks are judged by decode_task().
bool is_in_place(const RecordWrite&);

/// For who carries records without understanding them: octets, different for what differs. What
/// parse_write() is given comes from another node, perhaps of a later version; errors: bad_kind
/// (a shard this version does not know), bad_key, too_long.
std::string to_octets(const ShardId&);
std::string to_octets(const RecordKey&);
/// What to_octets() of the shards begins with that who observes the master publishes: all, but for
/// those that nodes write of their agents.
std::vector<std::string> published_prefixes();
/// Errors: as parse_write().
Result<ShardId, DecodeError> parse_shard(std::string_view);
Result<RecordWrite, DecodeError> parse_write(std::string_view shard, std::string_view key,
                                             std::optional<std::vector<std::byte>> value);

/// Value bytes. What stands in the key is not repeated; what stands in another record
/// (framework_name, agent_addresses of a task) is not in this one. Field numbers never change
/// their meaning, new ones are larger than all before: an older reader skips them.
/// Errors: too_long, bad_key (an id with a NUL, empty or too long).
Result<std::vector<std::byte>, DecodeError> encode(const Task&);
Result<std::vector<std::byte>, DecodeError> encode(const Agent&);
Result<std::vector<std::byte>, DecodeError> encode(const AgentRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const Framework&);
Result<std::vector<std::byte>, DecodeError> encode(const Master&);
Result<std::vector<std::byte>, DecodeError> encode(const VipRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const CompleteRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const SpeakerRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const WatcherRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const CheckedTask&);
Result<std::vector<std::byte>, DecodeError> encode(const MarathonApp&);
Result<std::vector<std::byte>, DecodeError> encode(const MarathonAppStatus&);
Result<std::vector<std::byte>, DecodeError> encode(const ConnectionRecord&);
Result<std::vector<std::byte>, DecodeError> encode(const SubnetRecord&);

/// The task comes without framework_name and agent_addresses.
Result<Task, DecodeError> decode_task(const ShardId&, const RecordKey&, std::span<const std::byte>);
/// What the value alone says: the task comes without any id.
Result<Task, DecodeError> decode_task_value(std::span<const std::byte>);
/// Where in a valid value the edge labels begin, behind all else; its size: there are none.
std::size_t edge_labels_at(std::span<const std::byte>) noexcept;
Result<AgentRecord, DecodeError> decode_agent(const RecordKey&, std::span<const std::byte>);
Result<Framework, DecodeError> decode_framework(const RecordKey&, std::span<const std::byte>);
Result<Master, DecodeError> decode_master(const RecordKey&, std::span<const std::byte>);
Result<VipRecord, DecodeError> decode_vip(const RecordKey&, std::span<const std::byte>);
Result<CompleteRecord, DecodeError> decode_complete(const RecordKey&, std::span<const std::byte>);
Result<SpeakerRecord, DecodeError> decode_speaker(const RecordKey&, std::span<const std::byte>);
Result<WatcherRecord, DecodeError> decode_watcher(const RecordKey&, std::span<const std::byte>);
Result<CheckedTask, DecodeError> decode_checked(const ShardId&, const RecordKey&,
                                                std::span<const std::byte>);
Result<MarathonApp, DecodeError> decode_app(const RecordKey&, std::span<const std::byte>);
Result<MarathonAppStatus, DecodeError> decode_app_status(const RecordKey&,
                                                         std::span<const std::byte>);
Result<ConnectionRecord, DecodeError> decode_connection(const RecordKey&,
                                                        std::span<const std::byte>);
Result<SubnetRecord, DecodeError> decode_subnet(std::span<const std::byte>);

/// A whole write as it travels and lies on disk: shard, key, value.
void encode(ByteWriter&, const RecordWrite&);
Result<RecordWrite, DecodeError> decode_write(ByteReader&);

/// FNV-1a, 64 bit: tells whether content changed. Not for anybody who wishes to deceive.
std::uint64_t content_hash(std::span<const std::byte>) noexcept;

}  // namespace muster::cluster
