using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Redis's flags for what a command does to a key, such as <c>RW access delete</c>.</summary>
/// <remarks>
/// They refine the declared <see cref="KeyAccess"/>, which does not tell an insertion from an update or a deletion. The
/// table is searched by the access that its flags imply, so it cannot contradict what ACL checks require.
/// </remarks>
internal static class KeyFlags
{
    private static readonly (string Flags, string Commands)[] Refinements =
    [
        ("OW insert", "msetnx renamenx setnx"),
        ("OW update",
            "bitop copy georadius georadiusbymember geosearchstore mset msetex psetex rename restore restore-asking "
            + "sdiffstore set setex sinterstore sort sunionstore zdiffstore zinterstore zrangestore zunionstore"),
        ("RM delete", "del delifeq unlink"),
        ("RW access", "pfcount"),
        ("RW access delete",
            "blmove blmovem blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin getdel hgetdel lmove lmovem lmpop "
            + "lpop rename renamenx rpop rpoplpush smove spop zmpop zpopmax zpopmin"),
        ("RW access insert", "pfmerge"),
        ("RW delete",
            "delex hdel lrem ltrim srem xautoclaim xdel xdelex xgroup|delconsumer xgroup|destroy xtrim zrem "
            + "zremrangebylex zremrangebyrank zremrangebyscore"),
        ("RW insert",
            "append blmove blmovem brpoplpush hsetnx linsert lmove lmovem lpush lpushx pfadd rpoplpush rpush rpushx "
            + "sadd smove xgroup|create xgroup|createconsumer"),
        ("RW update delete", "xackdel"),
    ];

    private static readonly string[] SetConditions = ["IFEQ", "IFNE", "IFDEQ", "IFDNE"];

    private static readonly Dictionary<(string Command, KeyAccess Access), string> FlagsByCommand = Refinements
        .SelectMany(group => group.Commands.Split(' ').Select(name => ((name, GetAccess(group.Flags)), group.Flags)))
        .ToDictionary();

    /// <summary>The flags of an argument that only decides the hash slot.</summary>
    public static Reply NotKey { get; } = ToReply("not_key");

    /// <summary>Returns the flags that cover every request of a command.</summary>
    public static Reply ForCommand(string name, KeyAccess access)
    {
        var flags = Find(name, access);
        return ToReply(name is "bitfield" or "delex" or "set" ? $"{flags} variable_flags" : flags);
    }

    /// <summary>Returns the flags for those keys of one request to which it needs the given access.</summary>
    public static Reply ForRequest(string name, KeyAccess access, Arguments request) => ToReply(name switch
    {
        "delex" when request.Count == 2 => "RM delete",
        "set" when access == KeyAccess.Write && request.Rest.Skip(2).Any(IsSetCondition) => "RW update",
        _ => Find(name, access),
    });

    private static bool IsSetCondition(ReadOnlyMemory<byte> option) =>
        Array.Exists(SetConditions, condition => Ascii.EqualsIgnoreCase(option.Span, condition));

    private static string Find(string name, KeyAccess access) =>
        FlagsByCommand.GetValueOrDefault((name, access)) ?? access switch
        {
            KeyAccess.None => "RO",
            KeyAccess.Read => "RO access",
            KeyAccess.Write => "RW update",
            _ => "RW access update",
        };

    private static KeyAccess GetAccess(string flags)
    {
        var words = flags.Split(' ');
        var read = words.Contains("access") ? KeyAccess.Read : KeyAccess.None;
        return words.Any(word => word is "insert" or "update" or "delete") ? read | KeyAccess.Write : read;
    }

    private static Reply ToReply(string flags) => Reply.Set([.. flags.Split(' ').Select(Reply.Status)]);
}
