using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Transport;

/// <summary>Stands in for a process's memory budget in the tests that are about something else.</summary>
internal static class UnlimitedMemory
{
    public static MemoryBudget CreateBudget() => new(1L << 40, TimeProvider.System, NullLogger<MemoryBudget>.Instance);

    public static MemoryAccount OpenAccount() => CreateBudget().Open(() => "a client", () => { });
}
