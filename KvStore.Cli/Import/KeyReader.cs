using KvStore.Resp;
using KvStore.Resp.Rdb;

namespace KvStore.Cli.Import;

/// <summary>Reads the keys of a running server one by one.</summary>
internal static class KeyReader
{
    private const int AtOnce = 500;

    /// <summary>All that it has, which are read as they are asked for. What changes meanwhile may come twice.</summary>
    public static IEnumerable<RdbKey> All(Uri server)
    {
        using var client = new RespClient(server);
        foreach (var key in Names(client).SelectMany(names => Read(client, names)).OfType<RdbKey>())
        {
            yield return key;
        }
    }

    /// <summary>The names of all keys, a few hundred at a time.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>[]> Names(RespClient client)
    {
        var cursor = "0";
        do
        {
            var page = client.AskOrFail("SCAN", cursor, "COUNT", $"{AtOnce}").Items!;
            cursor = page[0].ToText();
            yield return Array.ConvertAll(page[1].Items!, name => name.Text);
        }
        while (cursor != "0");
    }

    /// <summary>What keys hold now; null for those that hold nothing.</summary>
    /// <exception cref="IOException">The client may not read them.</exception>
    public static RdbKey?[] Read(RespClient client, ReadOnlyMemory<byte>[] names)
    {
        Add(client, names);
        client.Flush();
        return [.. names.Select(name => KeyOf(name, ReadAllowed(client), client.Read(), client.Read()))];
    }

    /// <summary>The source of each library of functions.</summary>
    /// <exception cref="IOException">The client may not read them.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Functions(RespClient client)
    {
        client.Add("FUNCTION LIST", "WITHCODE"u8.ToArray());
        client.Flush();
        // A server before Redis 7 has none.
        return (ReadAllowed(client).Items ?? []).Select(library => library.Items![^1].Text);
    }

    /// <summary>Adds the commands for <see cref="KeyOf"/>, three for each key.</summary>
    public static void Add(RespClient client, IEnumerable<ReadOnlyMemory<byte>> names)
    {
        foreach (var name in names)
        {
            client.Add("DUMP", name);
            client.Add("PTTL", name);
            client.Add("PEXPIRETIME", name);
        }
    }

    /// <param name="endsAt">An error before Redis 7.</param>
    public static RdbKey? KeyOf(ReadOnlyMemory<byte> name, Reply payload, Reply ttl, Reply endsAt)
    {
        if (payload.Kind != ReplyKind.Bulk || ttl.Number == 0)
        {
            return null;
        }

        var endsAtMs = ttl.Number < 0 ? 0
            : endsAt.Kind == ReplyKind.Integer ? endsAt.Number
            : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() + ttl.Number;
        return RdbKey.FromPayload(name, payload.Text, endsAtMs);
    }

    private static Reply ReadAllowed(RespClient client)
    {
        var reply = client.Read();
        return reply.Kind == ReplyKind.Error
                && reply.ToText() is var fault
                && fault.StartsWith("NOPERM", StringComparison.Ordinal)
            ? throw new IOException($"The source needs a user that may read everything: {fault}.") : reply;
    }
}
