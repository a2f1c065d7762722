using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that a client of the reader endpoint has just cached on this node. To the client the endpoint is one
/// server, so the leader logs them before the client gets its replies, and <c>EVALSHA</c> then works on every node.
/// </summary>
internal sealed class UnsharedScripts(RedisConnection connection)
{
    private readonly Dictionary<string, SharedScript> _scripts = [];
    private readonly HashSet<string> _unsent = [];
    private readonly Queue<(List<SharedScript> Scripts, Task<ReadIndex?> Logging)> _sent = new();
    private long _bytes;

    public bool IsEmpty => _scripts.Count == 0;

    /// <summary>Completes when each script that was sent is logged or given up. No reply may leave earlier.</summary>
    public Task Sharing { get; private set; } = Task.CompletedTask;

    /// <summary>Adds a script if there is room. A handler that runs again may repeat this.</summary>
    public void Add(string sha1, ReadOnlyMemory<byte> source, bool isEvictable)
    {
        var bytes = Math.Max(source.Length, LocalScriptCache.MinChargedBytes);
        if (_scripts.TryGetValue(sha1, out var known))
        {
            if (known.IsEvictable && !isEvictable)
            {
                _scripts[sha1] = known with { IsEvictable = false };
                _unsent.Add(sha1);
            }
        }
        else if (_bytes + bytes <= ReadIndexClient.MaxScriptBytes)
        {
            _bytes += bytes;
            _scripts[sha1] = new SharedScript(sha1, source.ToArray(), isEvictable);
            _unsent.Add(sha1);
        }
    }

    /// <summary>Sends the new scripts to the leader. Call it after each request.</summary>
    /// <remarks>Without a quorum they then time out together with the client's next read, and not after it.</remarks>
    public void Send()
    {
        if (_unsent.Count > 0)
        {
            List<SharedScript> scripts = [.. _unsent.Select(sha1 => _scripts[sha1])];
            _unsent.Clear();
            var logging = connection.ReadIndex.RequestAsync(ReadIndexKind.Scripts, scripts);
            _sent.Enqueue((scripts, logging));
            Sharing = Task.WhenAll(Sharing, logging);
        }
    }

    /// <summary>Waits for the scripts that were sent. Any that is not logged stays in this node's own cache.</summary>
    public async Task WaitAsync()
    {
        _scripts.Clear();
        _unsent.Clear(); // Their request was handed back, and adds them again on the next node.
        _bytes = 0;
        while (_sent.TryDequeue(out var sent))
        {
            if (await sent.Logging is not null)
            {
                sent.Scripts.ForEach(script => connection.Server.LocalScripts.Remove(script.Sha1));
            }
        }
    }
}
