using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup log</c>: shows archived writes, so that the operator can find a mistaken one.</summary>
internal sealed class BackupLogCommand : BackupCommand
{
    private const int DefaultLimit = 20;

    private readonly Option<bool> _flushes = new("--flushes")
    {
        Description = "Show only FLUSHALL, FLUSHDB and SWAPDB.",
    };

    private readonly Option<string> _key = new("--key", "--match")
    {
        Description = "Show only writes to this key, or to the keys that match it as a pattern of KEYS, in any "
            + "database, and the flushes that may have deleted them.",
        HelpName = "key",
    };

    private readonly TimeOption _since = new("--since", "Show no earlier writes.");
    private readonly TimeOption _until = new("--until", "Show no later writes.");

    private readonly Option<long?> _limit =
        NumberOption.CreatePositive("--limit", $"Stop after this many writes. Default: {DefaultLimit}.");

    public BackupLogCommand(CliContext context)
        : base("log", "Show the archived writes, newest first, to find the point before a mistake.", context)
    {
        Epilog = """
            The command downloads the log backwards until it has found enough writes. To
            undo a write, restore its keys as of the index before it. Times are in UTC.

            Examples:
              kvstore backup log --flushes --limit 1
              kvstore backup log --key 'orders:*' --since 1h30m
              kvstore backup log --until 2026-03-01T09:30:00Z
            """;
        ExitCodes[ExitCode.Success] = "The log was read.";
        ExitCodes[ExitCode.Failure] = "There are no backups, or they cannot be read.";
        AddOptions(_flushes, _key, _since, _until, _limit);
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        if (Parsed.GetValue(_since) > Parsed.GetValue(_until))
        {
            throw new SettingsException(["--since is later than --until. A duration counts back from now."]);
        }

        var histories = await LoadHistoriesAsync(target, cancellationToken);
        WarnOfOtherClusters(histories);
        var history = histories[^1];
        var search = new LogSearch(target)
        {
            OnlyFlushes = Parsed.GetValue(_flushes),
            Key = Parsed.GetValue(_key) is { } key ? Encoding.UTF8.GetBytes(key) : null,
            SinceMs = Parsed.GetValue(_since)?.ToUnixTimeMilliseconds() ?? long.MinValue,
            UntilMs = Parsed.GetValue(_until)?.ToUnixTimeMilliseconds() ?? long.MaxValue,
            OnWarning = warning => Context.WriteWarnings(warning),
        };
        var limit = (int)Math.Min(Parsed.GetValue(_limit) ?? DefaultLimit, int.MaxValue);
        var writes = search.FindAsync(history, cancellationToken).Take(limit);
        if (IsJson)
        {
            var items = await writes.Select(ToJson).ToListAsync(cancellationToken);
            Context.WriteJson(new { history.ClusterId, Writes = items });
        }
        else if (await WriteTableAsync(history, writes) is { } flush)
        {
            WriteUndoCommand(history, flush);
        }

        return ExitCode.Success;
    }

    private static object ToJson(ArchivedWrite write) =>
        new { write.Index, Time = BackupRange.Format(write.Time), write.IsFlush, write.Change };

    // Each row is printed as soon as it is found, because searching the rest of a long log can take minutes.
    // Returns the latest flush.
    private async Task<ArchivedWrite?> WriteTableAsync(BackupHistory history, IAsyncEnumerable<ArchivedWrite> writes)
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

        return latestFlush;
    }

    private void WriteUndoCommand(BackupHistory history, ArchivedWrite flush)
    {
        var location = FormatLocationOptions().Prepend($"--cluster {history.ClusterId}");
        var command = $"  kvstore backup restore-keys --index {flush.Index - 1} {string.Join(' ', location)}";
        var isAll = flush.Databases.Count == DatabaseCatalog.DatabaseCount;
        Context.Output.WriteLine();
        if (flush.Databases.Count > 1 && !isAll)
        {
            Context.Output.WriteLine("If this was a SWAPDB, send it again to undo it. What follows is for FLUSHDB.");
        }

        Context.Output.WriteLine($"To bring back the keys from just before index {flush.Index}, and keep newer ones:");
        foreach (var line in isAll ? [command] : flush.Databases.Select(number => $"{command} --database {number}"))
        {
            Context.Output.WriteLine(line);
        }
    }

    private void WriteRow(string time, string index, string change) =>
        Context.Output.WriteLine($"{time,-24}  {index,-10}  {change}");
}
