using System.Collections.Frozen;
using KvStore.Resp;

namespace KvStore.Node.Redis.Metadata;

/// <summary>
/// What a user may do with keys, and what a command does with one. To ask whether a key is there, any right will do.
/// </summary>
[Flags]
internal enum KeyAccess
{
    None = 0,
    Read = 1,
    Write = 2,
    ReadWrite = Read | Write,
}

/// <summary>
/// What commands do with their keys, as Redis has it. To write without telling what was there is no reading.
/// </summary>
internal static class KeyAccesses
{
    // For the first key, the second and so on; the last one counts for all others too. What is not here reads, or
    // writes if it is a write.
    private static readonly FrozenDictionary<string, KeyAccess[]> ByCommand =
        ((IEnumerable<(KeyAccess[] Accesses, string Commands)>)
        [
            ([KeyAccess.None],
                "exists hexists hlen hstrlen llen memory object scard sismember strlen touch type watch xlen zcard"),
            ([KeyAccess.Read], "xreadgroup"),
            ([KeyAccess.ReadWrite],
                "blmpop blpop brpop bzmpop bzpopmax bzpopmin decr decrby eval evalsha fcall getdel getex getset hgetdel hgetex hincrby "
                + "hincrbyfloat incr incrby incrbyfloat increx lmpop lpop move rpop setbit spop zincrby zmpop zpopmax zpopmin"),
            ([KeyAccess.Write, KeyAccess.Read],
                "bitop geosearchstore sdiffstore sinterstore sunionstore zdiffstore zinterstore zrangestore zunionstore"),
            ([KeyAccess.Read, KeyAccess.Write], "copy georadius georadiusbymember sort"),
            ([KeyAccess.ReadWrite, KeyAccess.Read], "pfmerge"),
            ([KeyAccess.ReadWrite, KeyAccess.Write], "blmove brpoplpush lmove rename renamenx rpoplpush smove"),
        ]).SelectMany(group => group.Commands.Split(' ').Select(name => (name, group.Accesses)))
            .ToFrozenDictionary(pair => pair.name, pair => pair.Accesses);

    private static readonly KeyAccess[] Reads = [KeyAccess.Read];
    private static readonly KeyAccess[] Writes = [KeyAccess.Write];
    private static readonly KeyAccess[] Both = [KeyAccess.ReadWrite];

    /// <summary>The keys that a request names, each with what it does there.</summary>
    public static IEnumerable<(ReadOnlyMemory<byte> Key, KeyAccess Access)> Of(Command command, Arguments request)
    {
        var accesses = command.Name switch
        {
            "set" =>
                request.Rest.Skip(2).Any(static word => Ascii.EqualsIgnoreCase(word.Span, "GET"u8)) ? Both : Writes,
            "bitfield" => request.Rest.Skip(1).Any(static word => Ascii.EqualsIgnoreCase(word.Span, "SET"u8)
                || Ascii.EqualsIgnoreCase(word.Span, "INCRBY"u8)) ? Both : Reads,
            _ => ByCommand.GetValueOrDefault(command.Name, command.IsWrite ? Writes : Reads),
        };
        return command.KeysOf(request).Select((key, i) => (key, accesses[Math.Min(i, accesses.Length - 1)]));
    }
}
