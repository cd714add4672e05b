#include "cli/command_help.hpp"

#include <cstddef>
#include <sstream>

#include "cli/terminal.hpp"

namespace muster::cli::command_line {
namespace {

constexpr std::size_t kCommandColumn = 16;
constexpr std::size_t kOptionColumn = 24;

/// Formats one list entry. A term too long for its column gets a separate line.
std::string list_entry(const std::string& term, const std::string& text, std::size_t column) {
  std::string line = "  " + term;
  if (line.size() + 2 > column) return line + '\n' + wrap(std::string(column, ' '), text);
  line.resize(column, ' ');
  return wrap(line, text);
}

std::string option_entry(const CLI::Option& option) {
  std::string term = option.get_positional() ? option.get_name(true) : "";
  for (const std::string& name : option.get_snames()) term += (term.empty() ? "-" : ", -") + name;
  for (const std::string& name : option.get_lnames()) term += (term.empty() ? "--" : ", --") + name;
  if (!option.get_option_text().empty()) term += ' ' + option.get_option_text();
  std::string text = option.get_description();
  if (!option.get_default_str().empty()) text += " (default: " + option.get_default_str() + ')';
  return list_entry(term, text, kOptionColumn);
}

std::string usage_line(const CLI::App& app) {
  if (app.get_parent() == nullptr) return "Usage: muster COMMAND [OPTIONS]\n";
  std::string line = "Usage: muster " + app.get_name() + " [OPTIONS]";
  for (const CLI::Option* option : app.get_options()) {
    if (!option->get_positional()) continue;
    const std::string name = option->get_name(true) + (option->get_expected_max() > 1 ? "..." : "");
    line += option->get_required() ? " <" + name + '>' : " [" + name + ']';
  }
  return line + '\n';
}

/// Lists the commands in the order of their definition, with a heading wherever the group changes.
std::string command_list(const CLI::App& app) {
  std::string out;
  std::string group;
  for (const CLI::App* command : app.get_subcommands(nullptr)) {
    if (command->get_group() != group) {
      group = command->get_group();
      out += '\n' + group + ":\n";
    }
    const std::string description = command->get_description();
    const std::string summary = description.substr(0, description.find('\n'));
    out += list_entry(command->get_name(), summary, kCommandColumn);
  }
  return out;
}

}  // namespace

std::string render_help(const CLI::App& app) {
  std::string out;
  std::istringstream paragraphs{app.get_description()};
  for (std::string paragraph; std::getline(paragraphs, paragraph);) {
    out += wrap("", paragraph) + '\n';
  }
  out += usage_line(app) + command_list(app);
  std::string positionals;
  std::string options;
  for (const CLI::Option* option : app.get_options()) {
    const bool hidden = option->get_group().empty();
    if (hidden || option == app.get_help_ptr()) continue;
    (option->get_positional() ? positionals : options) += option_entry(*option);
  }
  if (!positionals.empty()) out += "\nArguments:\n" + positionals;
  out += "\nOptions:\n" + options + option_entry(*app.get_help_ptr());
  return out + '\n' + app.get_footer();
}

}  // namespace muster::cli::command_line
