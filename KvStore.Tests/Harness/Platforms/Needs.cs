namespace KvStore.Tests.Harness;

/// <summary>The trait of the tests that <c>.ci/nightly windows</c> leaves out, because Wine cannot run them.</summary>
internal static class Needs
{
    public const string Trait = "Needs";

    /// <summary>
    /// An AppHost that was built on Linux has Aspire's orchestrator and the node only for Linux, and records its
    /// directory as a path that Windows does not accept.
    /// </summary>
    public const string Orchestrator = "Orchestrator";

    /// <summary>Wine 10 cannot create the ECDSA keys of a <see cref="TestCertificateAuthority"/>.</summary>
    public const string Certificates = "Certificates";

    /// <summary>Under Wine 10, a server sees a client's TCP reset as an orderly close.</summary>
    public const string Resets = "Resets";
}
