using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace KvStore.Cli.Commands;

/// <summary>Prints the generated help followed by the command's <see cref="CliCommand.Epilog"/>.</summary>
internal sealed class EpilogHelpAction(HelpAction generatedHelp) : SynchronousCommandLineAction
{
    /// <summary>True, so that <c>--help</c> works when required arguments are missing.</summary>
    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        var exitCode = generatedHelp.Invoke(parseResult);
        var command = (CliCommand)parseResult.CommandResult.Command;
        parseResult.InvocationConfiguration.Output.WriteLine(command.Epilog);
        return exitCode;
    }
}
