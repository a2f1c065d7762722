using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The subcommands of <c>BITFIELD</c> that access a field.</summary>
internal enum BitFieldOpcode
{
    Get,
    Set,
    IncrBy,
}

/// <summary>What <c>BITFIELD</c> does with a value that does not fit its field.</summary>
internal enum BitFieldOverflow
{
    /// <summary>Discards the high bits.</summary>
    Wrap,

    /// <summary>Stores the field's minimum or maximum value.</summary>
    Saturate,

    /// <summary>Leaves the field unchanged and replies with nil.</summary>
    Fail,
}

/// <summary>One <c>GET</c>, <c>SET</c> or <c>INCRBY</c> within a <c>BITFIELD</c> command.</summary>
/// <param name="Operand">The value to set, or the increment.</param>
internal readonly record struct BitFieldOperation(
    BitFieldOpcode Opcode, BitField Field, long Operand, BitFieldOverflow Overflow = BitFieldOverflow.Wrap)
{
    public bool IsWrite => Opcode != BitFieldOpcode.Get;

    /// <summary>Parses the operations of a request. <c>OVERFLOW</c> applies to the operations after it.</summary>
    /// <exception cref="CommandException">An argument is invalid.</exception>
    public static List<BitFieldOperation> ParseAll(Arguments request)
    {
        var operations = new List<BitFieldOperation>();
        var overflow = BitFieldOverflow.Wrap;
        foreach (var (keyword, index) in request.ParseOptions(2, "GET 2", "SET 3", "INCRBY 3", "OVERFLOW 1").All)
        {
            if (keyword == "OVERFLOW")
            {
                overflow = ParseOverflow(request.GetExcerpt(index));
                continue;
            }

            var opcode = Enum.Parse<BitFieldOpcode>(keyword, ignoreCase: true);
            var field = BitField.Parse(request[index].Span, request[index + 1].Span);
            var operand = opcode == BitFieldOpcode.Get ? 0 : request.GetInteger(index + 2);
            operations.Add(new BitFieldOperation(opcode, field, operand, overflow));
        }

        return operations;
    }

    /// <summary>Applies the operation. A write pads the string to contain the field, even if it then fails.</summary>
    /// <returns>
    /// The old value for <c>GET</c> and <c>SET</c>, the new value for <c>INCRBY</c>, or null after an overflow under
    /// <see cref="BitFieldOverflow.Fail"/>.
    /// </returns>
    public long? Apply(StoredString bitmap)
    {
        var oldValue = Field.Read(bitmap);
        if (!IsWrite)
        {
            return oldValue;
        }

        bitmap.Grow(Field.RequiredBytes);

        // As in Redis, setting an unsigned field reinterprets a negative operand as a large positive one.
        var requested = Opcode switch
        {
            BitFieldOpcode.IncrBy => (Int128)oldValue + Operand,
            _ when Field.IsSigned => (Int128)Operand,
            _ => (Int128)(ulong)Operand,
        };
        var clamped = Int128.Clamp(requested, Field.MinValue, Field.MaxValue);
        if (requested != clamped && Overflow == BitFieldOverflow.Fail)
        {
            return null;
        }

        var newValue = Field.Wrap(Overflow == BitFieldOverflow.Saturate ? clamped : requested);
        if (newValue != oldValue)
        {
            Field.Write(bitmap, newValue);
        }

        return Opcode == BitFieldOpcode.IncrBy ? newValue : oldValue;
    }

    private static BitFieldOverflow ParseOverflow(string text) => text.ToUpperInvariant() switch
    {
        "WRAP" => BitFieldOverflow.Wrap,
        "SAT" => BitFieldOverflow.Saturate,
        "FAIL" => BitFieldOverflow.Fail,
        _ => throw new CommandException("ERR Invalid OVERFLOW type specified"),
    };
}
