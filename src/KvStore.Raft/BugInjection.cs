namespace KvStore.Raft;

/// <summary>
/// Selects the <see cref="InjectedBug"/> that is active on the current thread. In release builds
/// <see cref="IsActive"/> is constant, so the JIT compiler removes the faulty branches.
/// </summary>
public static class BugInjection
{
#if FAULT_POINTS
    [ThreadStatic]
    private static InjectedBug _activeBug;

    /// <summary>Activates a bug on the current thread, replacing the previous one.</summary>
    public static void Inject(InjectedBug bug) => _activeBug = bug;

    /// <summary>Whether a bug is active on the current thread.</summary>
    public static bool IsActive(InjectedBug bug) => _activeBug == bug;
#else
    /// <summary>Always false: release builds cannot inject bugs.</summary>
    public static bool IsActive(InjectedBug bug) => false;
#endif
}
