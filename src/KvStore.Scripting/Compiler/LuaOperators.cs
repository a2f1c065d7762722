using Lua;

namespace KvStore.Scripting;

/// <summary>The operators that <see cref="BytecodeRewriter"/> puts in the place of Lua-CSharp's own.</summary>
internal static class LuaOperators
{
    /// <summary>Implements <c>a .. b .. c</c>. The instruction has no length limit, and other number formats.</summary>
    public static readonly LuaFunction ConcatOperator = new OperatorFunction("concat", Concat);

    /// <summary>Implements <c>#a</c>. The instruction scans the table.</summary>
    public static readonly LuaFunction LengthOperator = new OperatorFunction("length", Length);

    /// <summary>Charges the <see cref="TableGrowth"/> for a table and a key, before an instruction sets that.</summary>
    public static readonly LuaFunction GrowthOperator = new OperatorFunction("grow", ChargeGrowth);

    /// <summary>Implements <c>a % b</c> as Lua 5.1 defines it. The instruction rounds differently.</summary>
    public static readonly LuaFunction ModuloOperator = new OperatorFunction("modulo", Modulo);

    /// <summary>
    /// Implements <c>...</c>. Its argument is how many leading values are named parameters. The instruction does not
    /// lower the top of the stack to its last value, from which the next instruction counts the values.
    /// </summary>
    public static readonly LuaFunction VarArgOperator = new OperatorFunction("vararg", ReadVarArgs);

    /// <summary>
    /// Converts the start, limit and step of a <c>for</c> loop to numbers as Lua 5.1 does, and to nil where it cannot.
    /// It also adjusts the limit for a step of 0, with which Lua 5.1 loops while the variable is at least the limit,
    /// and the instruction while it is at most that.
    /// </summary>
    public static readonly LuaFunction LoopOperator = new OperatorFunction("for", PrepareLoop);

    /// <summary>
    /// Returns a table's length in O(log n). As in Lua, that is an index whose item is followed by nil; a table with
    /// holes has several, and any of them may be returned.
    /// </summary>
    public static int GetLength(LuaTable table)
    {
        // Invariant of the search: the item at low is not nil (or low is 0), and the item at high is nil.
        var array = table.GetArraySpan();
        var low = 0;
        var high = array.Length;
        if (array.Length == 0 || array[^1].Type != LuaValueType.Nil)
        {
            // The array part is full, so the sequence may continue in the hash part.
            low = array.Length;
            high = low + 1;
            while (table[high].Type != LuaValueType.Nil)
            {
                if (high > int.MaxValue / 4)
                {
                    return CountLeadingItems(table); // No table is this long, so this one is almost empty.
                }

                low = high;
                high *= 2;
            }
        }

        while (high - low > 1)
        {
            var middle = (low + high) / 2;
            if ((middle <= array.Length ? array[middle - 1].Type : table[middle].Type) == LuaValueType.Nil)
            {
                high = middle;
            }
            else
            {
                low = middle;
            }
        }

        return low;
    }

    private static int CountLeadingItems(LuaTable table)
    {
        var count = 0;
        while (table[count + 1].Type != LuaValueType.Nil)
        {
            count++;
        }

        return count;
    }

    private static int ChargeGrowth(LuaCall call)
    {
        var operands = call.Arguments;
        var target = operands[0];
        if (target.TryReadTable(out var table))
        {
            TableGrowth.Reserve(table, operands[1]);
        }

        return call.Return();
    }

    private static int Concat(LuaCall call)
    {
        var operands = new string[call.Count];
        var length = 0L;
        for (var i = 0; i < operands.Length; i++)
        {
            if (LuaConvert.AsString(call[i]) is not { } operand)
            {
                return ConcatWithMetamethods(call);
            }

            operands[i] = operand;
            length += operand.Length;
        }

        call.ChargeString(length);
        return call.Return(string.Concat(operands));
    }

    // The operator is right associative (Lua 5.1 Reference Manual, sections 2.5.6 and 2.8).
    private static int ConcatWithMetamethods(LuaCall call)
    {
        var right = call[call.Count - 1];
        for (var i = call.Count - 2; i >= 0; i--)
        {
            var left = call[i];
            if ((LuaConvert.AsString(left), LuaConvert.AsString(right)) is ({ } start, { } end))
            {
                call.ChargeString((long)start.Length + end.Length);
                right = start + end;
            }
            else
            {
                var isLeftInvalid = LuaConvert.AsString(left) is null;
                var metamethod = Metatables.Find(left, "__concat") ?? Metatables.Find(right, "__concat")
                    ?? throw call.TypeError("concatenate", isLeftInvalid ? left : right, isLeftInvalid ? i : i + 1);
                right = call.Invoke(metamethod, left, right).FirstOrDefault();
            }
        }

        return call.Return(right);
    }

    private static int Length(LuaCall call)
    {
        var value = call[0];
        if (value.TryReadTable(out var table))
        {
            return call.Return(GetLength(table));
        }

        return value.Type == LuaValueType.String
            ? call.Return(value.Read<string>().Length)
            : throw call.TypeError("get length of", value, operand: 0);
    }

    private static int PrepareLoop(LuaCall call)
    {
        var (start, limit, step) = (call.AsNumber(0), call.AsNumber(1), call.AsNumber(2));
        if (step == 0 && limit is not null)
        {
            limit = limit <= start ? double.PositiveInfinity : double.NaN;
        }

        return call.Return(start ?? LuaValue.Nil, limit ?? LuaValue.Nil, step ?? LuaValue.Nil);
    }

    private static int Modulo(LuaCall call) => call.Return(
        LuaConvert.IsNumber(call[0], out var dividend) && LuaConvert.IsNumber(call[1], out var divisor)
            ? Modulo(dividend, divisor)
            : Metatables.Calculate(call, "__mod", Modulo));

    private static double Modulo(double dividend, double divisor) =>
        dividend - (Math.Floor(dividend / divisor) * divisor);

    // The arguments that follow the declared parameters are just below the function's frame.
    private static int ReadVarArgs(LuaCall call)
    {
        var frame = call.State.GetCallStackFrames()[^2];
        var count = Math.Max(frame.VariableArgumentCount - (int)call[0].Read<double>(), 0);
        ScriptContext.CheckListLength(count);
        return call.Return(call.State.Stack.AsSpan().Slice(frame.Base - count, count));
    }
}
