using System.Text.RegularExpressions;
using KvStore.Node.Redis;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;

namespace KvStore.Tests.Docs;

/// <summary>Checks that the reference pages list the commands and error codes that the source has.</summary>
public sealed partial class ReferenceTests
{
    private static readonly string[] ServerProjects = ["KvStore.Node", "src/KvStore.Proxy"];

    // Settings and command options that start a string literal in the same way as an error code.
    private static readonly string[] NotErrorCodes = ["JOIN", "NODES", "SHARD", "STORE", "WEIGHTS"];

    [Fact]
    public void The_supported_commands_are_those_of_the_command_table()
    {
        var declared = BuiltInCommands.Table.All.Select(command => command.Name.ToUpperInvariant()).ToList();

        var documented = File.ReadLines(Repository.GetPath("docs", "reference", "commands.md"))
            .SkipWhile(line => line != "## Supported commands")
            .Skip(1)
            .TakeWhile(line => !line.StartsWith('#'))
            .Select(line => CommandRow().Match(line).Groups["names"].Value)
            .SelectMany(names => names.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .ToList();

        Assert.Empty(declared.Except(documented));
        Assert.Empty(documented.Except(declared));
    }

    [Fact]
    public void The_reference_has_every_Redis_error_code_that_a_server_sends()
    {
        var reference = File.ReadAllText(Repository.GetPath("docs", "reference", "errors.md"));

        var codes = ServerProjects
            .SelectMany(Repository.GetSourceFiles)
            .SelectMany(file => ErrorCode().Matches(File.ReadAllText(file)))
            .Select(code => code.Value)
            .Except(NotErrorCodes)
            .ToList();

        Assert.Contains("TRYAGAIN", codes);
        Assert.All(codes, code => Assert.Contains($"`{code}`", reference, StringComparison.Ordinal));
    }

    [Fact]
    public void The_reference_explains_every_reason_for_which_a_write_waits()
    {
        var reference = File.ReadAllText(Repository.GetPath("docs", "reference", "telemetry.md"));

        var reasons = Enum.GetValues<WaitReason>().Except([WaitReason.None]).Select(NodeMetrics.GetName);

        Assert.All(reasons, reason => Assert.Contains($"\n| `{reason}` |", reference, StringComparison.Ordinal));
    }

    // A table row whose last cell has no lower-case letter, such as "| Databases | FLUSHDB SELECT |".
    [GeneratedRegex(@"\| (?<names>[^a-z|]+) \|$")]
    private static partial Regex CommandRow();

    // An upper-case word that starts a string literal and is followed by a word or an interpolation. A literal after
    // "+" only continues a message.
    [GeneratedRegex(@"(?<="")(?<!\+ ""|\+ \$"")[A-Z]{3,}(?= ([A-Za-z][a-z]|\{))")]
    private static partial Regex ErrorCode();
}
