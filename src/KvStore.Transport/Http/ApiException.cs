namespace KvStore.Node.Http;

/// <summary>
/// Fails a request from anywhere below its endpoint. <see cref="ErrorHandling"/> catches the exception and sends
/// <see cref="Problem"/> as the response.
/// </summary>
internal sealed class ApiException(ApiProblem problem) : Exception(problem.Detail)
{
    public ApiProblem Problem => problem;
}
