using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>The state of one execution of a script: its transaction, its settings and its resource usage.</summary>
/// <remarks>
/// Time is measured in the steps of <see cref="ExecutionBudget.Steps"/>, each roughly a microsecond of work. CPU time
/// and allocations are read per thread, so a context must be created and used on a single thread.
/// <para>
/// A script can be stopped only when it is charged. That happens before a large allocation (<see cref="Reserve"/>), in
/// the loops of host functions, after each of their calls (<see cref="ChargeIfDue"/>), and in a hook that the
/// interpreter calls after a number of instructions. One instruction can read a whole string or table, so that number
/// falls as the script's strings and its memory grow.
/// </para>
/// </remarks>
internal sealed class ScriptContext(Transaction txn, ScriptCommandExecutor executor, ScriptMemory memory)
{
    /// <summary>The estimated cost of converting or examining one character of a string.</summary>
    public const int NanosecondsPerCharacter = 2;

    /// <summary>The estimated cost of converting or comparing one value.</summary>
    public const int NanosecondsPerValue = 50;

    private const int NanosecondsPerInstruction = 10;
    private const int NanosecondsPerStep = 1_000;
    private const int MinChargedNanoseconds = 4 * NanosecondsPerStep; // Smaller charges are collected first.

    private const int MaxInstructionsPerHook = 500;
    private const int MaxCharactersPerHook = 32 << 20; // Hashing them takes some tens of milliseconds.
    private const int MemoryBytesPerCharacter = 128; // Scanning so much of a table costs as much as one character.

    // On a thread for which other clients wait. Arithmetic converts a hexadecimal string far more slowly than it is
    // hashed. One instruction cannot be interrupted, so a longer string needs a dedicated thread.
    private const int MaxSharedCharactersPerHook = 256 << 10;

    // For a library's top-level code, which only defines functions. Otherwise the caller sets the limits.
    private const int MaxLoadSteps = 1_000_000;
    private const int MaxLoadBytes = 128 << 20;

    // The interpreter counts the arguments of a call in 16 bits. A list grows by at most 250 values per instruction,
    // all of which were on the stack before, so the hook notices a long one in time if it runs often on a large stack.
    private const int MaxListValues = 60_000;
    private const int LargeStackSlots = 8_192;
    private const int InstructionsPerHookOnLargeStack = 20;

    private const int PublicationOverheadBytes = 128;

    // Measured CPU time counts at a quarter of its value, so it only overrides estimates that are far too low.
    internal const int CpuMicrosecondsPerStep = 4;

    // Allocations count as steps, so that the checkpoint, which enforces the limit on memory, keeps pace with them.
    private const int AllocatedBytesPerStep = 4 << 10;
    private const int MaxUnchargedBytes = 64 << 10;

    // Only a script on a dedicated thread counts toward the memory of its client.
    private const int MaxSharedThreadBytes = 16 << 20;

    private static readonly LuaFunction Hook = LuaFactory.CreateFunction("hook", ChargeInstructions);

    [ThreadStatic]
    private static ScriptContext? _current;

    private readonly int _charactersPerHook =
        txn.Budget.MaxSteps == long.MaxValue ? MaxCharactersPerHook : MaxSharedCharactersPerHook;

    private readonly long _stepsAtStart = txn.Budget.Steps;
    private readonly long _bytesAtStart = memory.Bytes;
    private bool _isMeasurementScheduled;
    private TimeSpan _chargedCpuTime = ThreadCpuTime.Now;
    private long _chargedAllocatedBytes = GC.GetAllocatedBytesForCurrentThread();
    private long _chargedTickCount = Environment.TickCount64;
    private long _estimatedSteps; // Charged since _chargedCpuTime was read.
    private long _pendingNanoseconds;
    private LuaState? _state;
    private (int Start, int Length)[] _argumentRanges = [];

    /// <summary>How many instructions the interpreter executes between two charges.</summary>
    public int InstructionsPerHook { get; private set; } = MaxInstructionsPerHook;

    /// <summary>Messages from <c>PUBLISH</c>, which are delivered after the script has finished; or null.</summary>
    public List<Publication>? Publications { get; private set; }

    /// <summary>The script's own globals, which fall back to the shared ones.</summary>
    public LuaTable Globals { get; private set; } = null!;

    /// <summary>The transaction in which the script runs.</summary>
    public Transaction Transaction => txn;

    /// <summary>The estimate of what the script keeps alive.</summary>
    public ScriptMemory Memory => memory;

    /// <summary>Whether write commands are rejected.</summary>
    public bool IsReadOnly { get; set; }

    /// <summary>Whether the script may add data above the quota.</summary>
    public bool AllowsOom { get; set; }

    /// <summary>Receives the flags of a function before it runs; null if they concern only the engine.</summary>
    public Action<IReadOnlyList<string>>? OnFlags { get; init; }

    /// <summary>Whether the script has selected RESP3 replies with <c>redis.setresp</c>.</summary>
    public bool IsResp3 { get; set; }

    /// <summary>The functions registered so far while a library is loading. Null at any other time.</summary>
    public OrderedDictionary<string, LibraryFunction>? RegisteredFunctions { get; set; }

    /// <summary>The current nesting of <see cref="LuaCall.Invoke"/>.</summary>
    public int CallDepth { get; set; }

    /// <summary>The state of the generator behind <c>math.random</c>, or null until the script uses that.</summary>
    public long? RandomState { get; set; }

    /// <summary>The client that runs the script, or null if it is unknown.</summary>
    public IScriptCaller? Caller => txn.Caller as IScriptCaller;

    public CjsonOptions CjsonOptions => field ??= new();

    /// <summary>The context of the script that is running on this thread.</summary>
    public static ScriptContext Current => _current!;

    public static void Detach() => _current = null;

    /// <summary>Makes this context the <see cref="Current"/> one, and sets the hook.</summary>
    public void Attach(LuaState state, LuaTable globals)
    {
        _state = state;
        Globals = globals;
        _current = this;
        state.SetHook(Hook, "", InstructionsPerHook);
    }

    /// <summary>Declares the length of a string that the script can use. A long one makes the hook run more.</summary>
    public void DeclareString(long length)
    {
        if (length * InstructionsPerHook > _charactersPerHook)
        {
            txn.Budget.RequireDedicatedThreadIfLarge(length * (Limits.LargeBytes / MaxSharedCharactersPerHook));
            LimitInstructionsPerHook((int)Math.Max(_charactersPerHook / length, 1));
        }
    }

    /// <summary>Checks the length of a list of varargs or results, which can become the arguments of a call.</summary>
    /// <exception cref="ScriptLimitException">The list is too long.</exception>
    public static void CheckListLength(int count)
    {
        if (count > MaxListValues)
        {
            throw new ScriptLimitException(
                $"ERR script passes or returns more than {MaxListValues} values at once. Nothing was changed.");
        }
    }

    /// <summary>Counts one of the <see cref="ScriptMemory.HostRoots"/> as alive until the result is disposed.</summary>
    public HeldRoot Hold(object root)
    {
        memory.HostRoots.Push(root);
        return new HeldRoot(memory);
    }

    /// <summary>Accounts for work like <see cref="Charge"/>, but is cheap enough to call in an inner loop.</summary>
    public void ChargeNanoseconds(long nanoseconds)
    {
        _pendingNanoseconds += nanoseconds;
        if (_pendingNanoseconds >= MinChargedNanoseconds)
        {
            ChargePending();
        }
    }

    /// <summary>Charges an allocation before it is made, so that a script without room for it ends first.</summary>
    /// <inheritdoc cref="Charge" path="/exception"/>
    public void Reserve(long bytes)
    {
        if (bytes >= AllocatedBytesPerStep)
        {
            memory.ReservedBytes = bytes;
            Charge(bytes / AllocatedBytesPerStep);
            memory.ReservedBytes = 0;
        }
    }

    /// <summary>
    /// Charges what the script has used if that is much: if it has allocated a lot, or if the system's coarse clock,
    /// which is far cheaper to read than the CPU time, has ticked.
    /// </summary>
    /// <inheritdoc cref="Charge" path="/exception"/>
    public void ChargeIfDue()
    {
        var tickCount = Environment.TickCount64;
        if (tickCount != _chargedTickCount
            || GC.GetAllocatedBytesForCurrentThread() - _chargedAllocatedBytes > MaxUnchargedBytes)
        {
            _chargedTickCount = tickCount;
            Charge(0);
        }
    }

    /// <summary>Accounts for work, which lets the transaction's budget enforce its limits.</summary>
    /// <param name="steps">The estimated cost. Pass 0 to charge only the measured CPU time and allocations.</param>
    /// <exception cref="ScriptLimitException">The script has exceeded a limit.</exception>
    /// <exception cref="ExecutionInterruptedException">The script has exceeded this thread's step budget.</exception>
    public void Charge(long steps)
    {
        var allocationSteps = (GC.GetAllocatedBytesForCurrentThread() - _chargedAllocatedBytes) / AllocatedBytesPerStep;
        _chargedAllocatedBytes += allocationSteps * AllocatedBytesPerStep;
        txn.Budget.Steps += steps + allocationSteps;
        _estimatedSteps += steps + allocationSteps;
        var cpuTime = ThreadCpuTime.Now;
        if (cpuTime != _chargedCpuTime)
        {
            var measuredSteps = (long)(cpuTime - _chargedCpuTime).TotalMicroseconds / CpuMicrosecondsPerStep;
            txn.Budget.Steps += Math.Max(measuredSteps - _estimatedSteps, 0);
            _chargedCpuTime = cpuTime;
            _estimatedSteps = 0;
        }

        var bytes = memory.Bytes;
        txn.Budget.RequireDedicatedThreadIfLarge(bytes / (MaxSharedThreadBytes / Limits.LargeBytes));
        if (RegisteredFunctions is not null)
        {
            ThrowIfLoadIsExcessive(bytes - _bytesAtStart);
        }

        DeclareString(bytes / MemoryBytesPerCharacter); // Memory is the only bound on the size of a table.
        if (!_isMeasurementScheduled && RegisteredFunctions is null && memory.IsMeasurementDue)
        {
            _isMeasurementScheduled = true;
            _state?.SetHook(Hook, "", count: 1);
        }
    }

    /// <summary>Forgets the garbage if that is due. Call it only between two instructions, or after the last.</summary>
    public void MeasureIfScheduled()
    {
        if (_isMeasurementScheduled)
        {
            memory.Measure(_state!, Globals);
            _isMeasurementScheduled = false;
            _state!.SetHook(Hook, "", InstructionsPerHook);
        }
    }

    /// <summary>Returns the items of a command's reply, which count as a part of that command.</summary>
    public Reply[] DecodeItems(in Reply reply)
    {
        memory.BeginCommand();
        var items = reply.Items!;
        memory.EndCommand();
        return items;
    }

    /// <summary>Returns room for the ranges of a request's arguments, which the next request reuses.</summary>
    public (int Start, int Length)[] GetArgumentRanges(int count) =>
        count <= _argumentRanges.Length ? _argumentRanges : _argumentRanges = new (int, int)[Math.Max(count, 16)];

    /// <summary>Counts a part of the script's reply, which is about to be allocated, as alive.</summary>
    public void HoldReply(long bytes)
    {
        Reserve(bytes);
        memory.Hold(bytes);
    }

    /// <summary>Executes a Redis command for the script. A command's failure is returned as an error reply.</summary>
    /// <exception cref="ScriptLimitException">The script has exceeded a limit.</exception>
    public Reply Execute(Arguments request)
    {
        try
        {
            var reply = ExecuteAndAccount(request).For(IsResp3);
            if (reply.Publications is { } publications)
            {
                Publications ??= [];
                Publications.AddRange(publications);
                memory.Hold(request.ByteCount + (publications.Count * PublicationOverheadBytes));
                reply = reply.Number; // Delivery has not happened yet, so these are the current subscribers.
            }

            Charge(1);
            return reply;
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
        catch (StorageException e)
        {
            // The wrapper keeps pcall from catching a disk failure. ScriptEngine unwraps it.
            throw new OperationCanceledException(e.Message, e);
        }
    }

    private static int ChargeInstructions(LuaCall call)
    {
        var context = call.Context;
        context.MeasureIfScheduled();
        if (call.State.Stack.Count > LargeStackSlots)
        {
            context.LimitInstructionsPerHook(InstructionsPerHookOnLargeStack);
            CheckListLength(call.State.Stack.Count - call.State.GetCallStackFrames()[^2].Base);
        }

        context.ChargeNanoseconds(context.InstructionsPerHook * NanosecondsPerInstruction);
        return call.Return();
    }

    private void LimitInstructionsPerHook(int count)
    {
        if (count < InstructionsPerHook)
        {
            InstructionsPerHook = count;
            _state?.SetHook(Hook, "", count);
        }
    }

    private void ChargePending()
    {
        var steps = _pendingNanoseconds / NanosecondsPerStep;
        _pendingNanoseconds %= NanosecondsPerStep;
        Charge(steps);
    }

    private Reply ExecuteAndAccount(Arguments request)
    {
        // Each command has the whole read limit, because the script is charged for what it keeps of the reply.
        var remainingReadBytes = txn.Budget.RemainingReadBytes;
        Reply reply;
        memory.BeginCommand();
        try
        {
            reply = executor(txn, request, IsReadOnly);
        }
        finally
        {
            memory.EndCommand();
        }

        if (txn.Budget.IsTooLarge)
        {
            throw new ScriptLimitException("ERR script reads or writes too much. Nothing was changed.");
        }

        txn.Budget.RemainingReadBytes = remainingReadBytes;
        txn.CloseUnwrittenTrees();
        return reply;
    }

    private void ThrowIfLoadIsExcessive(long bytes)
    {
        if (txn.Budget.Steps - _stepsAtStart > MaxLoadSteps)
        {
            throw new ScriptLimitException(
                "ERR the library exceeded the time limit of about a second while loading. Nothing was changed.");
        }

        if (bytes > MaxLoadBytes)
        {
            var error = CommandException.DescribeLimit("ERR the library is too large to load", bytes, MaxLoadBytes);
            throw new ScriptLimitException($"{error}. Nothing was changed.");
        }
    }

    /// <summary>The result of <see cref="Hold"/>.</summary>
    public readonly struct HeldRoot(ScriptMemory memory) : IDisposable
    {
        public void Dispose() => memory.HostRoots.Pop();
    }
}
