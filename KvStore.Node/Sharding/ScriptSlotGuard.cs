using KvStore.Commands;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Keeps one run of a script to the slots that Redis Cluster would allow it.</summary>
/// <remarks>
/// A script without a shebang line may use every slot of its shard. A function or any other script has one slot, unless
/// it has the flag <c>allow-cross-slot-keys</c>.
/// </remarks>
/// <param name="execute">Executes the commands that are allowed.</param>
/// <param name="call">The request that runs the script.</param>
internal sealed class ScriptSlotGuard(
    SlotMap slots, CommandTable commands, ScriptCommandExecutor execute, Arguments call)
{
    private int? _onlySlot; // Null if any is allowed. RequestSlots.None until a key has decided it.

    /// <summary>Ensures that the slot of the declared keys has not moved since the request was routed.</summary>
    /// <exception cref="SlotMovedException">It has.</exception>
    public void ThrowIfMoved(int keyCount)
    {
        const int FirstKeyIndex = 3;
        if (keyCount > 0 && HashSlot.Of(call[FirstKeyIndex].Span) is var slot && !slots.Owns(slot))
        {
            throw new SlotMovedException(slot, slots.GetOwner(slot));
        }
    }

    /// <summary>Applies the flags of a function or of a shebang line.</summary>
    /// <exception cref="CommandException">They include <c>no-cluster</c>.</exception>
    public void OnFlags(IReadOnlyList<string> flags)
    {
        CommandException.ThrowIf(
            flags.Contains("no-cluster"), "ERR Can not run script on cluster, 'no-cluster' flag is set.");
        _onlySlot = flags.Contains("allow-cross-slot-keys") ? null : RequestSlots.Find(commands.Get(call), call);
    }

    /// <summary>Executes a command for <c>redis.call</c>.</summary>
    /// <exception cref="CommandException">The command is not allowed, or has failed.</exception>
    public Reply Execute(Transaction txn, Arguments request, bool isReadOnly)
    {
        if (commands.Find(request[0].Span) is DataCommand command
            && command.AcceptsArgumentCount(request.Count)
            && FindError(command, request) is { } error)
        {
            throw new CommandException(error);
        }

        return execute(txn, request, isReadOnly);
    }

    private string? FindError(Command command, Arguments request)
    {
        var slot = RequestSlots.Find(command, request);
        if (slot == RequestSlots.Several)
        {
            return $"ERR Command '{command.Name}' in script attempted to access keys that don't hash to the same slot";
        }

        if (slot != RequestSlots.None && !slots.Owns(slot))
        {
            return "ERR Script attempted to access a non local key in a cluster node";
        }

        if (_onlySlot is { } onlySlot)
        {
            var combined = RequestSlots.Combine(onlySlot, slot);
            if (combined == RequestSlots.Several)
            {
                return "ERR Script attempted to access keys that do not hash to the same slot";
            }

            _onlySlot = combined;
        }

        return RequestSlots.FindRefusal(command, request);
    }
}
