using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore slowlog</c>: merges the slow logs of all nodes and shards.</summary>
internal sealed class SlowLogCommand : ClusterCommand
{
    private const int DefaultCount = 20;
    private const int MaxCount = 100_000;
    private const int MaxCommandLength = 80;

    private readonly Option<int?> _count =
        NumberOption.CreateCount("--count", $"How many commands to list. Default: {DefaultCount}.", MaxCount);

    private readonly Option<bool> _slowest = new("--slowest")
    {
        Description = "List the slowest commands in place of the newest.",
    };

    public SlowLogCommand(CliContext context)
        : base("slowlog", "List the slow Redis commands of all nodes, and where their time went.", context)
    {
        AddOptions(_count, _slowest);
        Epilog = """
            Examples:
              kvstore slowlog
              kvstore slowlog --slowest --count 5
            """;
        ExitCodes[ExitCode.Success] = "The commands are listed. A node that does not answer gets a warning.";
        ExitCodes[ExitCode.Failure] = "No node answers, or the secret is wrong.";
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        List<SlowCommand> commands = [];
        List<(string Node, string Reason)> missing = [];
        var hasAnswer = false;
        foreach (var (shard, status) in await PollShardsAsync(client, cancellationToken))
        {
            foreach (var node in status.Nodes)
            {
                if (node.Status is null)
                {
                    missing.Add((Qualify(shard, node.Id), "It does not answer."));
                    continue;
                }

                try
                {
                    var log = await client.Nodes.GetSlowLogAsync(node.Address, cancellationToken);
                    commands.AddRange(log.Commands.Select(slow => slow with { Node = Qualify(shard, slow.Node) }));
                    hasAnswer = true;
                }
                catch (NodeException e)
                {
                    missing.Add((Qualify(shard, node.Id), e.Message));
                }
            }
        }

        if (!hasAnswer)
        {
            throw new CliException(missing is [var first, ..] ? first.Reason : "The cluster has no members yet.");
        }

        Context.WriteWarnings([.. missing.Select(item => $"{item.Node} is left out. {item.Reason}")]);
        var listed = commands
            .DistinctBy(slow => (slow.Node, slow.Id, slow.Time))
            .OrderByDescending(slow => Parsed.GetValue(_slowest) ? slow.TotalUs : slow.Time.Ticks)
            .Take(Parsed.GetValue(_count) ?? DefaultCount);
        WriteResult(new SlowLogInfo([.. listed]), WriteText);
        return ExitCode.Success;
    }

    private static string Qualify(string? shard, string node) => shard is null ? node : $"{shard}/{node}";

    private static void WriteText(TextWriter output, SlowLogInfo log)
    {
        if (log.Commands.Count == 0)
        {
            output.WriteLine("No command has taken longer than slowlog-log-slower-than.");
            return;
        }

        var rows = log.Commands.Select(slow => new[]
        {
            $"{slow.Time:u}", slow.Node, Format(slow.TotalUs), Format(slow.RunningUs), Format(slow.WaitingUs),
            Format(slow.ReplicatingUs), slow.ClientName is "" ? slow.ClientAddress : slow.ClientName,
            Shorten(string.Join(' ', slow.Arguments)),
        });
        TextTable.Write(
            output, [["TIME", "NODE", "TOTAL", "RUNNING", "WAITING", "REPLICATING", "CLIENT", "COMMAND"], .. rows]);

        static string Format(long microseconds) => $"{microseconds / 1_000.0:0.0} ms";

        static string Shorten(string text) => text.Length <= MaxCommandLength
            ? text
            : $"{text[..(MaxCommandLength - (char.IsLowSurrogate(text[MaxCommandLength]) ? 1 : 0))]}...";
    }
}
