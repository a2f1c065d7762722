using System.CommandLine;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary>A command or command group whose help ends with examples.</summary>
internal class CliCommand(string name, string description) : Command(name, description)
{
    /// <summary>The text that follows the generated help: remarks, examples and exit codes.</summary>
    public string Epilog { get; init; } = "";

    protected static Option<bool> CreateJsonOption() => new("--json") { Description = "Print the result as JSON." };

    /// <summary>Adds a positional argument that does not swallow a mistyped option as its value.</summary>
    protected void AddPositional(Argument argument)
    {
        argument.Validators.Add(result =>
        {
            if (result.Tokens is [{ Value: ['-', ..] option }])
            {
                result.AddError($"Unrecognized option '{option}'.");
            }
        });
        Arguments.Add(argument);
    }

    protected void SetHandler(Func<ParseResult, CancellationToken, Task<ExitCode>> handler) =>
        SetAction(async (parseResult, cancellationToken) => (int)await handler(parseResult, cancellationToken));
}
