using KvStore.Resp;
using KvStore.Resp.Rdb;

namespace KvStore.Cli.Import;

/// <summary>
/// One move: first all keys, then what changes, and at last a comparison. It tells the person at the console.
/// </summary>
/// <param name="stop">When the person has seen enough changes.</param>
internal sealed class Importer(Uri target, CancellationToken stop)
{
    private const int ShownMax = 20;

    private readonly List<string> _missing = [];

    /// <summary>Moves what an RDB file has.</summary>
    /// <returns>Whether the target has everything now.</returns>
    /// <exception cref="IOException">It broke off; the same again goes on.</exception>
    /// <exception cref="RdbException">The file is damaged, or newer than this program.</exception>
    public bool Run(string path)
    {
        using var stream = File.OpenRead(path);
        var file = new RdbFile(new RdbReader(stream), database: 0);
        Put(file.ReadKeys(), () => file.EstimatedKeyCount);
        PutFunctions(file.Functions);
        stream.Position = 0;
        var again = new RdbFile(new RdbReader(stream), database: 0);
        Compare(again.ReadKeys(), static keys => keys, () => again.EstimatedKeyCount);
        return TellMissing(again.OtherDatabases);
    }

    /// <summary>The same for a running server.</summary>
    /// <inheritdoc cref="Run(string)"/>
    public bool Run(Uri server)
    {
        var (count, others) = Describe(server);
        using var replica = BecomeReplica(server);
        Put(replica?.File.ReadKeys() ?? KeyReader.All(server), () => count);
        if (replica is not null)
        {
            replica.Follow(target);
            using (var asked = new RespClient(server))
            {
                replica.CatchUp(asked);
            }

            if (!stop.IsCancellationRequested)
            {
                Console.WriteLine(
                    "The target has all keys, and gets every change. Ctrl+C ends that, and compares the two.");
                Task.WaitAny([replica.Following, Task.Delay(Timeout.Infinite, stop)], CancellationToken.None);
            }
        }

        Compare(KeyReader.All(server), LookAgain, () => count);
        using var last = new RespClient(server); // Some services end a connection that was silent for so long.
        TellOthers(last);
        return TellMissing(others);

        IReadOnlyList<RdbKey?> LookAgain(IReadOnlyList<RdbKey> keys)
        {
            using var client = new RespClient(server);
            replica?.CatchUp(client);
            return KeyReader.Read(client, [.. keys.Select(key => key.Name)]);
        }
    }

    // All that is asked of it beside its keys, so that a user without the rights hears of that at once.
    private (long Count, Dictionary<int, long> Others) Describe(Uri server)
    {
        using var client = new RespClient(server);
        PutFunctions(KeyReader.Functions(client));
        return (client.AskOrFail("DBSIZE").Number, DatabasesOf(client, RespClient.DatabaseOf(server)));
    }

    private static ReplicationClient? BecomeReplica(Uri server)
    {
        try
        {
            return new ReplicationClient(server);
        }
        catch (ReplicationRefusedException e)
        {
            Console.WriteLine(e.Message);
            return null;
        }
    }

    private static Dictionary<int, long> DatabasesOf(RespClient client, int moved) =>
        client.AskOrFail("INFO", "keyspace").ToText().Split("\r\n") // Lines such as db0:keys=17,expires=0
            .Select(line => line.Split(["db", ":keys=", ","], StringSplitOptions.None))
            .Where(parts => parts.Length > 3 && parts[1] != $"{moved}")
            .ToDictionary(
                parts => int.Parse(parts[1], CultureInfo.InvariantCulture),
                parts => long.Parse(parts[2], CultureInfo.InvariantCulture));

    private void Put(IEnumerable<RdbKey> keys, Func<long> count)
    {
        using var progress = new ProgressReporter("moved", count);
        new KeyCopier(target, progress.Add).Put(keys);
    }

    private void PutFunctions(IEnumerable<ReadOnlyMemory<byte>> libraries)
    {
        using var connection = new TargetConnection(target);
        _missing.AddRange(libraries.Select(library =>
            connection.Send(1, client => client.Add("FUNCTION LOAD REPLACE", library))[0])
            .Where(reply => reply.Kind == ReplyKind.Error)
            .Select(reply => $"a library of functions: {reply.ToText()}"));
    }

    private void Compare(
        IEnumerable<RdbKey> keys, Func<IReadOnlyList<RdbKey>, IReadOnlyList<RdbKey?>> lookAgain, Func<long> count)
    {
        using var progress = new ProgressReporter("compared", count);
        var (missing, changing) = new KeyCopier(target, progress.Add).Compare(keys, lookAgain);
        _missing.AddRange(missing.Select(key => $"'{key.Key}': {key.Why}"));
        if (changing > 0)
        {
            _missing.Add(
                $"{changing} keys changed whenever they were looked at: do this again when nobody writes to the source");
        }
    }

    // Such as keys that the source has deleted since this was last tried.
    private void TellOthers(RespClient source)
    {
        using var leader = new TargetConnection(target);
        using var connection = leader.FindLeader();
        if (connection.AskOrFail("DBSIZE").Number <= source.AskOrFail("DBSIZE").Number)
        {
            return;
        }

        var others = new List<string>();
        foreach (var names in KeyReader.Names(connection))
        {
            Array.ForEach(names, name => source.Add("EXISTS", name));
            source.Flush();
            others.AddRange(
                names.Where(_ => source.Read().Number == 0).Select(name => Encoding.UTF8.GetString(name.Span)));
        }

        Console.WriteLine(
            $"Only the target has these, and they stay there ({others.Count}): {string.Join(", ", others.Take(ShownMax))}");
    }

    private bool TellMissing(IReadOnlyDictionary<int, long> others)
    {
        _missing.AddRange(others.Select(other =>
            $"what is in database {other.Key} (keys: {other.Value}): a cluster has one database, so give it a cluster of its own"));
        if (_missing.Count == 0)
        {
            Console.WriteLine("The target has everything that the source has.");
            return true;
        }

        Console.WriteLine($"The target lacks:");
        _missing.Take(ShownMax).ToList().ForEach(Console.WriteLine);
        if (_missing.Count > ShownMax)
        {
            Console.WriteLine($"and {_missing.Count - ShownMax} more.");
        }

        return false;
    }
}
