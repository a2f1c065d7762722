using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that read and write string values.</summary>
internal static class StringCommands
{
    public static DataCommand[] All { get; } =
    [
        new("get", arity: 2, ReadOnly | Fast, AclCategories.String, KeySpec.One(KeyAccess.Read), Get),
        new("mget", arity: -2, ReadOnly | Fast, AclCategories.String, KeySpec.Range(1, -1, KeyAccess.Read), MGet),
        new("strlen", arity: 2, ReadOnly | Fast, AclCategories.String, KeySpec.One(KeyAccess.None), StrLen),
        new("getrange", arity: 4, ReadOnly, AclCategories.String, KeySpec.One(KeyAccess.Read), GetRange),
        new("substr", arity: 4, ReadOnly, AclCategories.String, KeySpec.One(KeyAccess.Read), GetRange),
        new("set", arity: -3, Write | DenyOom, AclCategories.String, KeySpec.One(GetKeyAccessOfSet), Set),
        new("setnx", arity: 3, Write | DenyOom | Fast, AclCategories.String, KeySpec.One(KeyAccess.Write), MSetNx),
        new("setex", arity: 4, Write | DenyOom, AclCategories.String, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetEx(txn, request, ExpiryFormat.Seconds)),
        new("psetex", arity: 4, Write | DenyOom, AclCategories.String, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetEx(txn, request, ExpiryFormat.Milliseconds)),
        new("mset", arity: -3, Write | DenyOom, AclCategories.String,
            KeySpec.Range(1, -1, KeyAccess.Write) with { Step = 2 }, MSet),
        new("msetnx", arity: -3, Write | DenyOom, AclCategories.String,
            KeySpec.Range(1, -1, KeyAccess.Write) with { Step = 2 }, MSetNx),
        new("getset", arity: 3, Write | DenyOom | Fast, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), GetSet),
        new("getdel", arity: 2, Write | Fast, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), GetDel),
        new("getex", arity: -2, Write | Fast, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), GetEx),
        new("append", arity: 3, Write | DenyOom | Fast, AclCategories.String, KeySpec.One(KeyAccess.Write), Append),
        new("setrange", arity: 4, Write | DenyOom, AclCategories.String, KeySpec.One(KeyAccess.Write), SetRange),
    ];

    /// <summary><c>GET key</c></summary>
    private static Reply Get(Transaction txn, Arguments request) => txn.ReadString(request[1].Span).Value;

    /// <summary><c>MGET key [key ...]</c></summary>
    private static Reply MGet(Transaction txn, Arguments request)
    {
        txn.ExpectKeys(request);
        var values = new Reply[request.Count - 1];
        Span<int> hashes = stackalloc int[KeySource.MaxPrefetchCount];
        for (var first = 0; first < values.Length; first += hashes.Length)
        {
            var count = Math.Min(hashes.Length, values.Length - first);
            for (var i = 0; i < count; i++)
            {
                hashes[i] = StoredKey.Hash(txn.Namespace, request[first + i + 1].Span);
            }

            txn.Source.Prefetch(hashes[..count]);
            for (var i = first; i < first + count; i++)
            {
                values[i] = txn.GetString(txn.Use(request[i + 1].Span));
            }
        }

        return values;
    }

    /// <summary><c>STRLEN key</c></summary>
    private static Reply StrLen(Transaction txn, Arguments request) => StoredString.Open(txn, request[1]).Length;

    /// <summary><c>GETRANGE key start end</c>, and its alias <c>SUBSTR</c>.</summary>
    private static Reply GetRange(Transaction txn, Arguments request)
    {
        var range = request.GetRange(2);
        var value = StoredString.Open(txn, request[1]);
        var (first, last) = range.ResolveForString(value.Length);
        return first <= last && !range.IsInverted
            ? value.Read((int)first, (int)(last - first + 1))
            : ReadOnlyMemory<byte>.Empty;
    }

    /// <summary>
    /// <c>SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX
    /// milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]</c>
    /// </summary>
    private static Reply Set(Transaction txn, Arguments request)
    {
        var options = SetOptions.Parse(txn, request);
        var old = options.ReadOld(txn, request[1].Span);
        var isAllowed = options.AllowsWrite(old.Value);
        if (isAllowed)
        {
            var expiresAtMs = options.KeepsTtl ? old.ExpiresAtMs : options.ExpiresAtMs;
            txn.SetString(request[1], request[2], expiresAtMs, options.KeepsTtl);
        }

        if (options.ReturnsOldValue)
        {
            return old.Value;
        }

        return isAllowed ? Reply.Ok : Reply.Null;
    }

    // SET reveals the old value, and therefore needs read permission, only with the GET option.
    private static KeyAccess GetKeyAccessOfSet(Arguments request) =>
        request.Rest.Skip(2).Any(static option => Ascii.EqualsIgnoreCase(option.Span, "GET"u8))
            ? KeyAccess.ReadWrite
            : KeyAccess.Write;

    /// <summary><c>SETEX key time value</c>, and likewise <c>PSETEX</c>.</summary>
    private static Reply SetEx(Transaction txn, Arguments request, ExpiryFormat format)
    {
        txn.SetString(request[1], request[3], format.Parse(txn, request, 2));
        return Reply.Ok;
    }

    /// <summary><c>MSET key value [key value ...]</c></summary>
    private static Reply MSet(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count % 2 == 0, request);
        txn.ExpectKeys(request, step: 2);
        for (var i = 1; i < request.Count; i += 2)
        {
            txn.SetString(request[i], request[i + 1]);
        }

        return Reply.Ok;
    }

    /// <summary><c>MSETNX key value [key value ...]</c>, and its single-key form <c>SETNX</c>.</summary>
    private static Reply MSetNx(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count % 2 == 0, request);
        txn.ExpectKeys(request, step: 2);
        for (var i = 1; i < request.Count; i += 2)
        {
            if (txn.ReadForUpdate(request[i].Span).Value is not null)
            {
                return 0;
            }
        }

        MSet(txn, request);
        return 1;
    }

    /// <summary><c>GETSET key value</c></summary>
    private static Reply GetSet(Transaction txn, Arguments request)
    {
        var old = txn.ReadString(request[1].Span);
        txn.SetString(request[1], request[2]);
        return old.Value;
    }

    /// <summary><c>GETDEL key</c></summary>
    private static Reply GetDel(Transaction txn, Arguments request)
    {
        var old = txn.ReadString(request[1].Span);
        txn.Delete(request[1]);
        return old.Value;
    }

    /// <summary>
    /// <c>GETEX key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST]</c>
    /// </summary>
    private static Reply GetEx(Transaction txn, Arguments request)
    {
        // An option can be repeated, and then its last value counts.
        var hasOption = request.Count > 2;
        var format = ExpiryFormat.FromOption(request, 2);
        for (var i = 2; i < request.Count; i += format is null ? 1 : 2)
        {
            CommandException.ThrowIf(
                format is null ? !request.Is(i, "PERSIST"u8) : ExpiryFormat.FromOption(request, i) != format);
        }

        var stored = txn.Use(request[1].Span);
        CommandException.ThrowIf(stored.Value is not null && !stored.IsString, CommandException.WrongType);
        var value = txn.GetString(stored);
        if (hasOption && stored.Value is not null)
        {
            var expiresAtMs = format?.Parse(txn, request, request.Count - 1) ?? 0;
            if (txn.IsPast(expiresAtMs))
            {
                txn.Delete(request[1]);
            }
            else if (expiresAtMs != 0 || stored.ExpiresAtMs != 0)
            {
                txn.SetExpiry(request[1], StoredCollection.WithSize(txn, request[1], stored), expiresAtMs);
            }
        }

        return value;
    }

    /// <summary><c>APPEND key value</c></summary>
    private static Reply Append(Transaction txn, Arguments request)
    {
        var value = StoredString.Open(txn, request[1]);
        return Overwrite(txn, request, value, offset: value.Length, "append");
    }

    /// <summary><c>SETRANGE key offset value</c></summary>
    private static Reply SetRange(Transaction txn, Arguments request)
    {
        var offset = request.GetInteger(2);
        CommandException.ThrowIf(offset < 0, "ERR offset is out of range");
        var value = StoredString.Open(txn, request[1]);
        return request[3].IsEmpty ? value.Length : Overwrite(txn, request, value, offset, "setrange");
    }

    // Writes the last argument into the string, padding any gap with zeros, and keeps the TTL. Returns the new length.
    private static int Overwrite(Transaction txn, Arguments request, StoredString value, long offset, string eventName)
    {
        var key = request[1];
        var bytes = request[request.Count - 1];
        ArgumentLimits.ThrowIfValueTooLong(long.CreateSaturating((Int128)offset + bytes.Length));
        if (offset == 0 && bytes.Length >= value.Length)
        {
            txn.Put(key, bytes, value.ExpiresAtMs);
        }
        else
        {
            value.Write((int)offset, bytes.Span);
            value.Save();
        }

        txn.Notify(KeyspaceEventFlags.String, eventName, key);
        return Math.Max(value.Length, bytes.Length);
    }
}
