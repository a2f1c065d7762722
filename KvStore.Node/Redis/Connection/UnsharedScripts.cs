using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that a client of the reader endpoint has just cached on this node. To the client the endpoint is one
/// server, so the leader logs them before the client gets its replies, and <c>EVALSHA</c> then works on every node.
/// </summary>
internal sealed class UnsharedScripts(RedisConnection connection)
{
    private readonly Dictionary<string, SharedScript> _scripts = [];
    private long _bytes;

    public bool IsEmpty => _scripts.Count == 0;

    /// <summary>Adds a script if there is room. A handler that runs again may repeat this.</summary>
    public void Add(string sha1, ReadOnlyMemory<byte> source, bool isEvictable)
    {
        var bytes = Math.Max(source.Length, LocalScriptCache.MinChargedBytes);
        if (_scripts.TryGetValue(sha1, out var known))
        {
            _scripts[sha1] = known with { IsEvictable = known.IsEvictable && isEvictable };
        }
        else if (_bytes + bytes <= ReadIndexClient.MaxScriptBytes)
        {
            _bytes += bytes;
            _scripts[sha1] = new SharedScript(sha1, source.ToArray(), isEvictable);
        }
    }

    /// <summary>Sends the scripts to the leader. If it cannot log them, they stay in this node's own cache.</summary>
    public async Task ShareAsync()
    {
        List<SharedScript> scripts = [.. _scripts.Values];
        _scripts.Clear();
        _bytes = 0;
        if (await connection.ReadIndex.RequestAsync(ReadIndexKind.Scripts, scripts) is not null)
        {
            scripts.ForEach(script => connection.Server.LocalScripts.Remove(script.Sha1));
        }
    }
}
