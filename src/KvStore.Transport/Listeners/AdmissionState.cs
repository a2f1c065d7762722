namespace KvStore.Transport;

/// <summary>Which of the limits of <see cref="Admission"/> a connection counts toward.</summary>
internal enum AdmissionState
{
    /// <summary>None yet.</summary>
    New,

    /// <summary>The share of the connections that can be displaced.</summary>
    Unauthenticated,

    /// <summary>The limit on clients.</summary>
    Client,

    /// <summary>None, because the connection is a peer's or a proxy's.</summary>
    Member,

    /// <summary>None, because the connection has closed or been dropped. This state is final.</summary>
    Closed,
}
