namespace KvStore.Tests.Harness;

/// <summary>The trait of the tests that <c>.ci/nightly windows</c> leaves out, because Wine cannot run them.</summary>
internal static class Needs
{
    public const string Trait = "Needs";

    /// <summary>An AppHost that was built on Linux has Aspire's orchestrator and the node only for Linux.</summary>
    public const string Orchestrator = "Orchestrator";

    /// <summary>Wine 8 cannot create the ECDSA keys of a <see cref="TestCertificateAuthority"/>.</summary>
    public const string Certificates = "Certificates";
}
