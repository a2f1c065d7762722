using System.CommandLine;

namespace KvStore.Cli.Commands;

/// <summary>A command or command group whose help ends with examples.</summary>
internal class CliCommand(string name, string description) : Command(name, description)
{
    /// <summary>The text that follows the generated help: remarks and examples.</summary>
    public string Epilog { get; init; } = "";
}
