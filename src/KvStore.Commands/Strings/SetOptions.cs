using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The options of the <c>SET</c> command.</summary>
internal struct SetOptions
{
    private bool _onlyIfAbsent;
    private bool _onlyIfExists;

    /// <summary>The <c>GET</c> option.</summary>
    public bool ReturnsOldValue { get; private set; }

    /// <summary>The <c>KEEPTTL</c> option.</summary>
    public bool KeepsTtl { get; private set; }

    /// <summary>The new expiry in Unix milliseconds, or 0 for none.</summary>
    public long ExpiresAtMs { get; private set; }

    /// <summary>The condition on the old value, or null if there is none.</summary>
    public ValueCondition? Condition { get; private set; }

    /// <summary>Parses the arguments that follow the value.</summary>
    /// <exception cref="CommandException">An option is unknown, invalid or in conflict with another.</exception>
    public static SetOptions Parse(Transaction txn, Arguments request)
    {
        var options = default(SetOptions);
        (ExpiryFormat Format, int ValueIndex)? expiry = null;
        for (var i = 3; i < request.Count; i++)
        {
            if (request.Is(i, "NX"u8))
            {
                options._onlyIfAbsent = true;
            }
            else if (request.Is(i, "XX"u8))
            {
                options._onlyIfExists = true;
            }
            else if (request.Is(i, "GET"u8))
            {
                options.ReturnsOldValue = true;
            }
            else if (request.Is(i, "KEEPTTL"u8))
            {
                options.KeepsTtl = true;
            }
            else if (ExpiryFormat.FromOption(request, i) is { } format)
            {
                CommandException.ThrowIf(expiry is { } earlier && earlier.Format != format);
                i++;
                expiry = (format, i);
            }
            else
            {
                // As in Redis, NX and XX are a syntax error before a value condition, but not after one.
                var condition = ValueCondition.FromOption(request, i) ?? throw new CommandException();
                CommandException.ThrowIf(options._onlyIfAbsent || options._onlyIfExists);
                CommandException.ThrowIf(options.Condition?.IsSameOption(condition) == false);
                options.Condition = condition;
                i++;
            }
        }

        CommandException.ThrowIf(options._onlyIfAbsent && options._onlyIfExists);
        CommandException.ThrowIf(options.KeepsTtl && expiry is not null);
        options.ExpiresAtMs = expiry is { } last ? last.Format.Parse(txn, request, last.ValueIndex) : 0;
        return options;
    }

    /// <summary>Reads as much of the key as the options need. Only an option on its value requires a string.</summary>
    public readonly ReadResult ReadOld(Transaction txn, ReadOnlySpan<byte> key)
    {
        if (ReturnsOldValue || Condition is not null)
        {
            return txn.ReadString(key);
        }

        return _onlyIfAbsent || _onlyIfExists || KeepsTtl ? txn.ReadForUpdate(key) : default;
    }

    /// <summary>Whether <c>NX</c>, <c>XX</c> and the value condition all permit the write.</summary>
    /// <param name="oldValue">The key's current value, or null if the key does not exist.</param>
    public readonly bool AllowsWrite(ReadOnlyMemory<byte>? oldValue)
    {
        var isExistenceAllowed = oldValue is null ? !_onlyIfExists : !_onlyIfAbsent;
        return isExistenceAllowed && Condition?.IsMet(oldValue) != false;
    }
}
