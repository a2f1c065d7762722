namespace KvStore.Transport;

/// <summary>
/// Fails a request from anywhere below its endpoint. <see cref="ExceptionProblems"/> catches the exception and sends
/// <see cref="Problem"/> as the response.
/// </summary>
public sealed class ApiException(ApiProblem problem) : Exception(problem.Detail)
{
    /// <summary>The response to send.</summary>
    public ApiProblem Problem => problem;
}
