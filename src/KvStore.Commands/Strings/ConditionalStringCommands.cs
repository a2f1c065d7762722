using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The conditional string writes of Redis 8 and Valkey 9, and <c>DIGEST</c>, whose result a condition can compare with.
/// </summary>
internal static class ConditionalStringCommands
{
    public static DataCommand[] All { get; } =
    [
        new("digest", arity: 2, ReadOnly | Fast, AclCategories.String, KeySpec.One(KeyAccess.Read), Digest),
        new("delex", arity: -2, Write | Fast, AclCategories.String, KeySpec.One(KeyAccess.Write), DelEx),
        new("delifeq", arity: 3, Write | Fast, AclCategories.String, KeySpec.One(KeyAccess.Write), DelIfEq),
        new("msetex", arity: -4, Write | DenyOom, AclCategories.String,
            KeySpec.Counted(countIndex: 1, KeyAccess.Write) with { Step = 2 }, MSetEx),
    ];

    /// <summary><c>DIGEST key</c></summary>
    private static Reply Digest(Transaction txn, Arguments request) =>
        txn.ReadString(request[1].Span).Value is { } value
            ? ValueCondition.ComputeDigest(value)
            : Reply.Null;

    /// <summary><c>DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]</c></summary>
    private static Reply DelEx(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count is not (2 or 4), request);
        if (request.Count == 4)
        {
            var condition = ValueCondition.FromOption(request, 2)
                ?? throw new CommandException("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
            var stored = txn.ReadForUpdate(request[1].Span);
            CommandException.ThrowIf(
                stored.Value is not null && !stored.IsString,
                "ERR Key should be of string type if conditions are specified");
            if (!condition.IsMet(txn.GetString(stored)))
            {
                return 0;
            }
        }

        return txn.Delete(request[1]) ? 1 : 0;
    }

    /// <summary><c>DELIFEQ key value</c>, which is Valkey's form of <c>DELEX key IFEQ value</c>.</summary>
    private static Reply DelIfEq(Transaction txn, Arguments request)
    {
        var value = txn.ReadString(request[1].Span).Value;
        var condition = new ValueCondition(request[2], IsDigest: false, RequiresMatch: true);
        return condition.IsMet(value) && txn.Delete(request[1]) ? 1 : 0;
    }

    /// <summary>
    /// <c>MSETEX numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT
    /// unix-milliseconds | KEEPTTL]</c>
    /// </summary>
    private static Reply MSetEx(Transaction txn, Arguments request)
    {
        var keys = request.GetKeys(1, "ERR invalid numkeys value", "ERR wrong number of key-value pairs", step: 2);
        var options = request.ParseOptions(
            2 + (2 * keys.Length), "NX", "XX", "KEEPTTL", "EX 1", "PX 1", "EXAT 1", "PXAT 1");
        var expiry = ExpiryFormat.FindOption(request, options);
        var onlyIfAbsent = options.Has("NX");
        var onlyIfExists = options.Has("XX");
        var keepsTtl = options.Has("KEEPTTL");
        CommandException.ThrowIf((onlyIfAbsent && onlyIfExists) || (keepsTtl && expiry is not null));
        var expiresAtMs = expiry?.Format.Parse(txn, request, expiry.Value.ValueIndex) ?? 0;

        if ((onlyIfAbsent && keys.Any(Exists)) || (onlyIfExists && !keys.All(Exists)))
        {
            return 0;
        }

        for (var i = 0; i < keys.Length; i++)
        {
            // Unlike SET, Redis's MSETEX records the expiry first, and stores a value whose expiry has passed.
            txn.NotifyOverwriting(keys[i], ValueKind.String.Code);
            txn.Put(keys[i], request[3 + (2 * i)], keepsTtl ? txn.Read(keys[i].Span).ExpiresAtMs : expiresAtMs);
            if (expiry is not null)
            {
                txn.Notify(KeyspaceEventFlags.Generic, "expire", keys[i]);
            }

            txn.Notify(KeyspaceEventFlags.String, "set", keys[i]);
        }

        return 1;

        bool Exists(ReadOnlyMemory<byte> key) => txn.ReadForUpdate(key.Span).Value is not null;
    }
}
