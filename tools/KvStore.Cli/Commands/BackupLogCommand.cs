using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup log</c>: shows archived writes, so that the operator can find a mistaken one.</summary>
internal sealed class BackupLogCommand : BackupCommand
{
    private const int DefaultLimit = 20;

    private readonly Option<bool> _flushes = new("--flushes")
    {
        Description = "Show only FLUSHALL, FLUSHDB and SWAPDB.",
    };

    private readonly Option<string> _key = new("--key")
    {
        Description = "Show only writes to this key, in any database, and the flushes that may have deleted it.",
        HelpName = "key",
    };

    private readonly TimeOption _since = new("--since", "Show no earlier writes.");
    private readonly TimeOption _until = new("--until", "Show no later writes.");

    private readonly Option<long?> _limit =
        CreateNumberOption("--limit", $"Stop after this many writes. Default: {DefaultLimit}.");

    public BackupLogCommand(CliContext context)
        : base("log", "Show the archived writes, newest first, to find the point before a mistake.", context)
    {
        Epilog = """
            The command downloads the log backwards until it has found enough writes. To
            undo a write and all later ones, restore the index before it. Times are in UTC.

            Examples:
              kvstore backup log --flushes --limit 1
              kvstore backup log --key orders --since 2h
              kvstore backup log --until 2026-03-01T09:30:00Z

            Exit codes:
              0  The log was read.
              1  There are no backups, or they cannot be read.
              2  Invalid usage.
            """;
        AddOptions(_flushes, _key, _since, _until, _limit);
    }

    protected override async Task<ExitCode> ExecuteAsync(
        ParseResult parseResult, IBackupTarget target, CancellationToken cancellationToken)
    {
        var histories = await LoadHistoriesAsync(parseResult, target, cancellationToken);
        WarnOfOtherClusters(histories);
        var history = histories[^1];
        var search = new LogSearch(target)
        {
            OnlyFlushes = parseResult.GetValue(_flushes),
            Key = parseResult.GetValue(_key) is { } key ? Encoding.UTF8.GetBytes(key) : null,
            SinceMs = parseResult.GetValue(_since)?.ToUnixTimeMilliseconds() ?? long.MinValue,
            UntilMs = parseResult.GetValue(_until)?.ToUnixTimeMilliseconds() ?? long.MaxValue,
            OnWarning = warning => Context.Error.WriteLine($"Warning: {warning}"),
        };
        var limit = (int)Math.Min(parseResult.GetValue(_limit) ?? DefaultLimit, int.MaxValue);
        var writes = search.FindAsync(history, cancellationToken).Take(limit);
        if (IsJson(parseResult))
        {
            var items = await writes.Select(ToJson).ToListAsync(cancellationToken);
            Context.WriteJson(new { history.ClusterId, Writes = items });
        }
        else
        {
            await WriteTableAsync(history, writes);
        }

        return ExitCode.Success;
    }

    private static object ToJson(ArchivedWrite write) =>
        new { write.Index, Time = BackupRange.Format(write.Time), write.IsFlush, write.Change };

    // Each row is printed as soon as it is found, because searching the rest of a long log can take minutes.
    private async Task WriteTableAsync(BackupHistory history, IAsyncEnumerable<ArchivedWrite> writes)
    {
        var count = 0;
        ArchivedWrite? latestFlush = null;
        await foreach (var write in writes)
        {
            if (count++ == 0)
            {
                WriteRow("TIME", "INDEX", "CHANGE");
            }

            WriteRow(BackupRange.Format(write.Time), $"{write.Index}", write.Change);
            latestFlush ??= write.IsFlush ? write : null;
        }

        if (count == 0)
        {
            Context.Output.WriteLine("No archived write matches. The latest writes may not have been archived yet.");
            WriteRanges(history);
        }
        else if (latestFlush is not null)
        {
            Context.Output.WriteLine();
            Context.Output.WriteLine($"To get the data as it was just before index {latestFlush.Index}:");
            Context.Output.WriteLine(
                $"  kvstore backup restore --cluster {history.ClusterId} --index {latestFlush.Index - 1} --data DIR");
        }
    }

    private void WriteRow(string time, string index, string change) =>
        Context.Output.WriteLine($"{time,-24}  {index,-10}  {change}");
}
