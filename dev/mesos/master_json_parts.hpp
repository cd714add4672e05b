#pragma once

#include <set>
#include <string>
#include <vector>

#include "dev/json_writer.hpp"
#include "dev/mesos/master_model.hpp"
#include "dev/mesos/master_state.hpp"

/// The pieces /state and the operator API share, and the two ways each writes resources.
namespace muster::dev {

/// What is allocated to some tasks together.
struct Allocation {
  double cpus = 0;
  double mem = 0;
  double disk = 0;
  std::vector<std::uint16_t> ports;
  std::set<std::string> executors = {};  // the IDs of those that are included

  /// Adds the task, and its executor unless that is already included.
  void add(const MesosTask&);
  void add_task_only(const MesosTask&);
  void add(const MesosExecutor&);
  bool empty() const noexcept { return cpus == 0 && mem == 0 && disk == 0 && ports.empty(); }
};

struct PortRange {
  std::uint16_t begin;
  std::uint16_t end;
};
/// Sorted, neighbours merged.
std::vector<PortRange> merged(std::vector<std::uint16_t> ports);

/// {"disk":..,"mem":..,"gpus":..,"cpus":..,"ports":"[31000-31001, 31005-31005]"}
void v0_resources(JsonWriter&, std::string_view key, const Allocation&,
                  const std::vector<PortRange>& ports);

/// What follows `"role":"*"` in a v1 resource, and whether that is there.
enum class ResourceForm : std::uint8_t {
  offered,    // agent_info.resources: neither
  total,      // "role"
  allocated,  // "role" and "allocation_info"
};
void v1_scalar(JsonWriter&, std::string_view name, double value, ResourceForm);
void v1_ranges(JsonWriter&, const std::vector<PortRange>&, ResourceForm);

/// Writes the member `resources` of a task or of its executor.
void v1_task_resources(JsonWriter&, const MesosTask&, const std::string& framework_id);
void v1_executor_resources(JsonWriter&, const MesosTask&);

/// In protobuf's own JSON: {"labels":[{"key":..,"value":..}]}.
void nested_labels(JsonWriter&, const std::vector<Label>&);
/// Like nested_labels(), but writes an empty object if there are no labels.
void explicit_labels(JsonWriter&, const std::vector<Label>&);
/// /state flattens the labels of tasks: [{"key":..,"value":..}].
void flat_labels(JsonWriter&, const std::vector<Label>&);

/// Whether the master lists it: its agent is there.
bool visible(const Master&, const Master::TaskRecord&);

/// Returns the first task of each pod executor among `tasks`.
std::vector<const MesosTask*> one_task_per_executor(
    const std::vector<const Master::TaskRecord*>& tasks);
/// Returns the tasks that the master lists.
std::vector<const Master::TaskRecord*> visible_tasks(const Master&);

void container_id(JsonWriter&, const MesosStatus&);
void discovery(JsonWriter&, const MesosTask&);
void container(JsonWriter&, const MesosContainer&, const std::string& task_id);
void health_check(JsonWriter&, const MesosHealthCheck&);
/// `labels` is flat_labels() for /state, and explicit_labels() for the operator API.
void network_infos(JsonWriter&, const std::vector<MesosNetwork>&,
                   void (*labels)(JsonWriter&, const std::vector<Label>&));

/// A task, in the list it is in.
void v0_task(JsonWriter&, const Master::TaskRecord&, const std::string& framework_id);
/// `with_update`: GET_STATE names the last update again, events do not.
void v1_task(JsonWriter&, const Master::TaskRecord&, const std::string& framework_id,
             bool with_update);
/// What every /state begins with.
void v0_version_members(JsonWriter&);

/// Seconds with the precision a double has, as Mesos' timestamps.
double seconds(WallTime) noexcept;

}  // namespace muster::dev
