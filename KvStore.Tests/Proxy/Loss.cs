namespace KvStore.Tests.Proxy;

/// <summary>How the proxy of a <see cref="RelayScenario"/> loses its first leader.</summary>
public enum Loss
{
    /// <summary>The connections close, and another node leads.</summary>
    Crash,

    /// <summary>The connections stay open, and another node leads.</summary>
    Silence,

    /// <summary>The connections are reset, and the same node leads.</summary>
    BrokenLink,
}
