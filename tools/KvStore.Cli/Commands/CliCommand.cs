using System.CommandLine;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>A command or command group whose help ends with examples.</summary>
internal class CliCommand(string name, string description) : Command(name, description)
{
    /// <summary>The text that follows the generated help: remarks and examples.</summary>
    public string Epilog { get; init; } = "";

    /// <summary>Returns a space and a question that names the option or subcommand nearest to a word, if any.</summary>
    public string SuggestFor(string word)
    {
        var names = word is ['-', ..] ? Options.Select(option => option.Name) : Subcommands.Select(sub => sub.Name);
        return Spelling.FindNearest(word.Split('=')[0], names) is { } nearest ? $" Did you mean '{nearest}'?" : "";
    }
}
