using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that increment and decrement a number stored as a string.</summary>
internal static class CounterCommands
{
    private const CommandFlags Flags = Write | DenyOom | Fast;

    public static DataCommand[] All { get; } =
    [
        new("incr", arity: 2, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Increment(txn, request[1], 1)),
        new("decr", arity: 2, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Increment(txn, request[1], -1)),
        new("incrby", arity: 3, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Increment(txn, request[1], request.GetInteger(2))),
        new("decrby", arity: 3, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), DecrBy),
        new("incrbyfloat", arity: 3, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), IncrByFloat),
        new("increx", arity: -2, Flags, AclCategories.String, KeySpec.One(KeyAccess.ReadWrite), IncrEx),
    ];

    /// <summary><c>DECRBY key decrement</c></summary>
    private static Reply DecrBy(Transaction txn, Arguments request)
    {
        var decrement = request.GetInteger(2);
        CommandException.ThrowIf(decrement == long.MinValue, "ERR decrement would overflow");
        return Increment(txn, request[1], -decrement);
    }

    /// <summary><c>INCRBYFLOAT key increment</c></summary>
    private static Reply IncrByFloat(Transaction txn, Arguments request)
    {
        var old = txn.ReadString(request[1].Span);
        var sum = NumericString.AddFloat(old.Value, request[2]);
        txn.Put(request[1], sum, old.ExpiresAtMs);
        txn.Notify(KeyspaceEventFlags.String, "incrbyfloat", request[1]);
        return sum;
    }

    /// <summary>
    /// <c>INCREX key [BYINT increment | BYFLOAT increment] [LBOUND min] [UBOUND max] [SATURATE] [EX seconds | PX
    /// milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST] [ENX]</c>
    /// </summary>
    /// <returns>The new value and the increment that was actually applied.</returns>
    private static Reply IncrEx(Transaction txn, Arguments request)
    {
        var options = request.ParseOptions(
            2, "BYINT 1", "BYFLOAT 1", "LBOUND 1", "UBOUND 1", "SATURATE", "PERSIST", "ENX",
            "EX 1", "PX 1", "EXAT 1", "PXAT 1");
        var expiry = ExpiryFormat.FindOption(request, options);
        var isFloat = options.Has("BYFLOAT");
        var persists = options.Has("PERSIST");
        var expiresOnlyIfPersistent = options.Has("ENX");
        var hasDuplicates = options.All.DistinctBy(option => option.Name).Count() < options.All.Count;
        CommandException.ThrowIf(hasDuplicates || (isFloat && options.Has("BYINT")));
        CommandException.ThrowIf(persists && (expiry is not null || expiresOnlyIfPersistent));
        CommandException.ThrowIf(expiresOnlyIfPersistent && expiry is null, "ERR ENX flag requires an expiration");

        var increment = ParseOperand(options["BYINT"] ?? options["BYFLOAT"], isFloat, "Increment") ?? 1;
        var lowerBound = ParseOperand(options["LBOUND"], isFloat, "LBOUND")
            ?? (isFloat ? decimal.MinValue : long.MinValue);
        var upperBound = ParseOperand(options["UBOUND"], isFloat, "UBOUND")
            ?? (isFloat ? decimal.MaxValue : long.MaxValue);
        CommandException.ThrowIf(lowerBound > upperBound, "ERR LBOUND can't be greater than UBOUND");
        var expiresAtMs = expiry?.Format.Parse(txn, request, expiry.Value.ValueIndex) ?? 0;

        var old = txn.ReadString(request[1].Span);
        var oldValue = ParseOperand(old.Value, isFloat, "value") ?? 0;
        var newValue = Math.Clamp(oldValue + increment, lowerBound, upperBound);
        if (newValue != oldValue + increment && !options.Has("SATURATE"))
        {
            return new[] { ToReply(oldValue), ToReply(0) };
        }

        var applied = newValue - oldValue;
        CommandException.ThrowIf(
            !isFloat && applied is < long.MinValue or > long.MaxValue, "ERR applied increment would overflow");
        var keepsTtl = !persists && (expiry is null || (expiresOnlyIfPersistent && old.ExpiresAtMs > 0));
        if (!keepsTtl && txn.IsPast(expiresAtMs))
        {
            txn.Delete(request[1]);
        }
        else
        {
            txn.Put(request[1], NumericString.Format(newValue), keepsTtl ? old.ExpiresAtMs : expiresAtMs);
            txn.Notify(KeyspaceEventFlags.String, isFloat ? "incrbyfloat" : "incrby", request[1]);
            if (!keepsTtl && (expiresAtMs != 0 || old.ExpiresAtMs != 0))
            {
                txn.Notify(KeyspaceEventFlags.Generic, persists ? "persist" : "expire", request[1]);
            }
        }

        return new[] { ToReply(newValue), ToReply(applied) };

        Reply ToReply(decimal number) =>
            isFloat ? Reply.Double(Encoding.ASCII.GetString(NumericString.Format(number))) : (long)number;
    }

    /// <summary><c>INCR key</c>, <c>DECR key</c> and <c>INCRBY key increment</c>.</summary>
    private static long Increment(Transaction txn, ReadOnlyMemory<byte> key, long increment)
    {
        var old = txn.ReadString(key.Span);
        var sum = NumericString.AddInteger(old.Value, increment);
        txn.Put(key, NumericString.Format(sum), old.ExpiresAtMs);
        txn.Notify(KeyspaceEventFlags.String, "incrby", key);
        return sum;
    }

    // Returns null for a missing operand. The name appears in the error reply.
    private static decimal? ParseOperand(ReadOnlyMemory<byte>? operand, bool isFloat, string name) => operand switch
    {
        null => null,
        { } text when isFloat => NumericString.ParseFloat(text.Span, $"ERR {name} is not a valid float"),
        { } text => Arguments.ParseInteger(text.Span, $"ERR {name} is not an integer or out of range"),
    };
}
