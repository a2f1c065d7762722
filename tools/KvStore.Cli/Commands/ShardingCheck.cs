using System.Text.RegularExpressions;
using KvStore.Cli.Import;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>Finds what the applications of a cluster without shards do that would fail or change with them.</summary>
internal sealed partial class ShardingCheck(RespClient redis)
{
    private const int MaxScriptsInFlight = 1_000;
    private const string Marker = "kvstore-shard-convert";
    private const string UseHashTag = "would get CROSSSLOT. Give the keys one hash tag, as in {user1}:name.";

    private static readonly TimeSpan RoundInterval = TimeSpan.FromMilliseconds(50);

    private readonly SortedDictionary<string, string> _problems = new(StringComparer.Ordinal); // One of each kind.
    private readonly Dictionary<string, List<ReadOnlyMemory<byte>>> _transactions = []; // Their keys, by client.
    private readonly Queue<int> _declared = []; // The slots of the last scripts, whose calls can be reported late.

    /// <summary>Returns a sentence for each kind of problem.</summary>
    /// <param name="monitor">A second connection, on which the commands are watched.</param>
    public List<string> Run(RespClient monitor, TimeSpan duration, CancellationToken cancellationToken)
    {
        CheckSettings();
        CheckSearchIndexes();
        monitor.ExecuteOrThrow("MONITOR");
        for (var watched = Stopwatch.StartNew(); watched.Elapsed < duration;)
        {
            cancellationToken.WaitHandle.WaitOne(RoundInterval);
            cancellationToken.ThrowIfCancellationRequested();

            // The marker ends the round even if no client sends anything.
            redis.ExecuteOrThrow("ECHO", Marker);
            var lines = new List<Match>();
            while (monitor.Input.ReadLine() is var line && !line.EndsWith($"\"{Marker}\"", StringComparison.Ordinal))
            {
                lines.Add(MonitorLine().Match(line));
            }

            CheckCommands(lines.FindAll(line => line.Success && GetName(line) != "COMMAND"));
        }

        return [.. _problems.Values];
    }

    [GeneratedRegex("""^\+\S+ \[\d+ (?<client>\S+)\](?: "(?<argument>(?:[^"\\]|\\.)*)")+""")]
    private static partial Regex MonitorLine();

    [GeneratedRegex(@"cmdstat_(?<name>\w+):calls=(?<calls>\d+),.*failed_calls=(?<failed>\d+)")]
    private static partial Regex CommandStatistics();

    [GeneratedRegex(@"total_sentinel_lookups:(?<count>\d+)")]
    private static partial Regex SentinelLookups();

    private static string GetName(Match line) => line.Groups["argument"].Captures[0].Value.ToUpperInvariant();

    private static ReadOnlyMemory<byte> Unescape(Capture argument) =>
        Encoding.Latin1.GetBytes(Regex.Unescape(argument.Value));

    private void CheckSettings()
    {
        var calls = redis.ExecuteOrThrow("INFO", "commandstats").ToText();
        AddIf(WasCalled("swapdb"), "SWAPDB has been used, and would be refused.");
        var lookups = SentinelLookups().Match(redis.ExecuteOrThrow("INFO", "stats").ToText());
        var usesSentinel = lookups.Groups["count"].Value != "0";
        AddIf(usesSentinel, "A client finds the leader with SENTINEL, and would reach only one shard.");
        AddIf(
            WasCalled("scan") || WasCalled("keys") || WasCalled("flushdb") || WasCalled("flushall"),
            "SCAN, KEYS or a flush has been used, and would have to be sent to every shard.");
        AddIf(
            redis.ExecuteOrThrow("CONFIG", "GET", "notify-keyspace-events").Items![1].Text.Length > 0,
            "Keyspace events are on. A subscriber would get only those of its own shard.");
        AddIf(
            redis.ExecuteOrThrow("INFO", "keyspace").ToText().Split('\n').Any(line => line is ['d', 'b', not '0', ..]),
            "Databases other than 0 have keys, which the cluster client of redis-py cannot select.");
        AddIf(
            redis.ExecuteOrThrow("FUNCTION", "LIST", "WITHCODE").Items!
                .Any(library => library.Items![^1].ToText().Contains("no-cluster")),
            "A function has the flag no-cluster, and would be refused.");

        // No application relies on a command that has always failed, as SENTINEL does on the primary endpoint.
        bool WasCalled(string command) => CommandStatistics().Matches(calls).Any(line =>
            line.Groups["name"].Value == command && line.Groups["calls"].Value != line.Groups["failed"].Value);
    }

    private void CheckSearchIndexes()
    {
        foreach (var index in SearchIndexes.Read(redis) ?? [])
        {
            var problem = $"The search index {PrintableText.QuoteKey(index.Name.Span)} in database {index.Database} "
                + "cannot span shards. Delete it with FT.DROPINDEX, which even --force needs.";
            _problems.TryAdd(problem, problem);
        }
    }

    private void CheckCommands(List<Match> lines)
    {
        var replies = redis.ExecuteAll(lines.ConvertAll(
            line => RespClient.Command("COMMAND GETKEYS", [.. line.Groups["argument"].Captures.Select(Unescape)])));
        foreach (var (line, reply) in lines.Zip(replies))
        {
            var (name, client) = (GetName(line), line.Groups["client"].Value);
            var keys = (reply.Items ?? []).Select(key => key.Text).ToList();
            CheckSlots(name, keys);
            _transactions.GetValueOrDefault(client)?.AddRange(keys);
            AddIf(
                client == "lua" && keys.Exists(key => !_declared.Contains(HashSlot.Of(key.Span))),
                "A script uses keys that it does not declare, which may be on another shard. Give all one hash tag.");
            if (name.StartsWith("EVAL", StringComparison.Ordinal) || name.StartsWith("FCALL", StringComparison.Ordinal))
            {
                _declared.Enqueue(keys is [var key, ..] ? HashSlot.Of(key.Span) : -1);
                if (_declared.Count > MaxScriptsInFlight)
                {
                    _declared.Dequeue();
                }
            }
            else if (name == "MULTI")
            {
                _transactions[client] = [];
            }
            else if (name is "EXEC" or "DISCARD" && _transactions.Remove(client, out var queued))
            {
                CheckSlots("A transaction", queued);
            }
        }
    }

    private void CheckSlots(string subject, List<ReadOnlyMemory<byte>> keys)
    {
        if (keys.DistinctBy(key => HashSlot.Of(key.Span)).Take(2).ToList() is [var first, var second])
        {
            _problems.TryAdd(subject, $"{subject} with '{Quote(first)}' and '{Quote(second)}' {UseHashTag}");
        }

        static string Quote(ReadOnlyMemory<byte> key) =>
            string.Concat(Encoding.UTF8.GetString(key.Span).Take(60).Select(c => char.IsControl(c) ? '?' : c));
    }

    private void AddIf(bool applies, string problem)
    {
        if (applies)
        {
            _problems.TryAdd(problem, problem);
        }
    }
}
