using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace KvStore.Cli.Commands;

/// <summary>Prints the generated help, then the command's <see cref="CliCommand.Epilog"/> and exit codes.</summary>
internal sealed class EpilogHelpAction(HelpAction generatedHelp) : SynchronousCommandLineAction
{
    /// <summary>True, so that <c>--help</c> works when required arguments are missing.</summary>
    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        var exitCode = generatedHelp.Invoke(parseResult);
        var command = (CliCommand)parseResult.CommandResult.Command;
        var output = parseResult.InvocationConfiguration.Output;
        output.WriteLine(command.Epilog);
        if (command is LeafCommand leaf)
        {
            var lines = leaf.ExitCodes.Select(code => $"  {(int)code.Key}  {code.Value}");
            output.WriteLine(string.Join(Environment.NewLine, ["", "Exit codes:", .. lines]));
        }

        return exitCode;
    }
}
