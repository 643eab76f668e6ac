package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// azureVersion is the oldest Blob Storage API version that can start a listing at a given name. It is pinned
// because the SDK would request its newest version, which an account rejects until Azure has rolled it out to
// the account's region.
const azureVersion = "2026-02-06"

// azureVersionPolicy is an SDK pipeline policy that requests azureVersion. It runs before a request is signed.
type azureVersionPolicy struct{}

// Do implements [policy.Policy].
func (azureVersionPolicy) Do(r *policy.Request) (*http.Response, error) {
	r.Raw().Header["x-ms-version"] = []string{azureVersion} // Header.Set would not replace the SDK's lower-case key
	return r.Next()
}

// noRetries disables the Azure SDK's own retries. The caller retries instead, and must know about every
// attempt, because a failed write may have taken effect.
var noRetries = policy.RetryOptions{MaxRetries: -1}

func openAzure(address string, o *Options) (Bucket, error) {
	at, err := parseLocation("az", address)
	if err = cmp.Or(err, o.rejectS3OnlyOptions("az")); err != nil {
		return nil, err
	}
	if o.CredentialsFile != "" {
		return nil, errors.New("--bucket-credentials-file is not for az://; " +
			"set AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_KEY, or give --bucket-role")
	}

	account, endpoint, err := o.azureAccount()
	if err != nil {
		return nil, err
	}
	// Access tokens are fetched over TLS even if the storage endpoint is plain HTTP.
	transport, err := newTransport(true)
	if err != nil {
		return nil, err
	}

	a := &azureContainer{bucketLocation: at}
	containerURL := endpoint.JoinPath(at.bucket).String() //nolint:gosec // the operator names the container
	options := &container.ClientOptions{ClientOptions: policy.ClientOptions{
		Transport:                       transport.client(0),
		Retry:                           noRetries,
		PerCallPolicies:                 []policy.Policy{azureVersionPolicy{}},
		InsecureAllowCredentialWithHTTP: endpoint.Scheme == "http",
	}}

	token := stripQuotesAndComment(o.envValue("AZURE_STORAGE_SAS_TOKEN"))
	key := stripQuotesAndComment(o.envValue("AZURE_STORAGE_KEY"))
	switch {
	case o.Role:
		var identity azcore.TokenCredential
		if identity, err = o.azureIdentity(transport); err != nil {
			return nil, fmt.Errorf("--bucket-role: %w", err)
		}
		_, managed := identity.(*azidentity.ManagedIdentityCredential)
		a.awaitsFirstToken.Store(managed)
		credential := errorTranslatingCredential{identity, &a.awaitsFirstToken}
		a.client, err = container.NewClient(containerURL, credential, options)
	case token != "":
		if a.sas, err = parseSAS(token); err != nil {
			return nil, err
		}
		options.Transport = progressTransport{sasTransport{a.sas, transport.next}}.client(0)
		a.client, err = container.NewClientWithNoCredential(containerURL, options)
	case key != "":
		var signer *container.SharedKeyCredential
		if signer, err = container.NewSharedKeyCredential(account, key); err != nil {
			return nil, errors.New("AZURE_STORAGE_KEY is not an account's key, which is in Base64; " +
				"of a connection string, give only the value of AccountKey, " +
				"or put that of SharedAccessSignature into AZURE_STORAGE_SAS_TOKEN")
		}
		a.client, err = container.NewClientWithSharedKeyCredential(containerURL, signer, options)
	case o.envValue("AZURE_STORAGE_CONNECTION_STRING") != "":
		return nil, errors.New("AZURE_STORAGE_CONNECTION_STRING is not used; " + connectionStringAdvice)
	default:
		return nil, errors.New("there are no credentials for the bucket; " +
			"set AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_KEY, or give --bucket-role")
	}
	if err != nil {
		return nil, err
	}

	return a, nil
}

var (
	azureAccountName = regexp.MustCompile(`^[a-z0-9]+$`)
	// secondaryRegion matches the host or path of a storage account's read-only secondary endpoint, which lags
	// behind the primary region.
	secondaryRegion = regexp.MustCompile(`(?i)^[a-z0-9]+-secondary(\.|:|$)`)
)

// azureAccount returns the name and the endpoint of the storage account. Its errors never quote the configured
// value, because users sometimes put the secret key or the connection string there by mistake.
func (o *Options) azureAccount() (string, *url.URL, error) {
	account := strings.ToLower(stripQuotesAndComment(o.envValue("AZURE_STORAGE_ACCOUNT")))
	errSecondary := errors.New("an account's -secondary endpoint cannot be used, " +
		"because it lags behind and lacks acknowledged records; use the primary one")
	switch {
	case account == "" && o.envValue("AZURE_STORAGE_CONNECTION_STRING") != "":
		return "", nil, errors.New("AZURE_STORAGE_CONNECTION_STRING is not used; " + connectionStringAdvice)
	case account == "":
		return "", nil, errors.New("az:// needs the name of the storage account in AZURE_STORAGE_ACCOUNT")
	case secondaryRegion.MatchString(account):
		return "", nil, errSecondary
	case connectionString.MatchString(account):
		return "", nil, errors.New(
			"AZURE_STORAGE_ACCOUNT must be only the name of the storage account; " + connectionStringAdvice)
	case len(account) > 24 || !azureAccountName.MatchString(account):
		return "", nil, errors.New("AZURE_STORAGE_ACCOUNT must be only the name of the storage account, " +
			"which has 3 to 24 letters and digits; give a host with --bucket-endpoint")
	}

	endpoint, ok := parseEndpoint(cmp.Or(o.Endpoint, "https://"+account+".blob.core.windows.net"))
	switch {
	case !ok:
		return "", nil, errors.New("the bucket's endpoint must be https:// or http:// and a host, " +
			"without a user or a ?, such as http://127.0.0.1:10000/ACCOUNT; a SAS goes into AZURE_STORAGE_SAS_TOKEN")
	case secondaryRegion.MatchString(endpoint.Host),
		secondaryRegion.MatchString(strings.TrimPrefix(endpoint.Path, "/")):
		return "", nil, errSecondary
	}
	return account, endpoint, nil
}

// azureIdentity returns the pod's workload identity if one is configured, and otherwise the machine's managed
// identity. It sends no request.
func (o *Options) azureIdentity(transport progressTransport) (azcore.TokenCredential, error) {
	client := policy.ClientOptions{Transport: transport.client(roleTimeout), Retry: noRetries}
	clientID, file := o.envValue("AZURE_CLIENT_ID"), o.envValue("AZURE_FEDERATED_TOKEN_FILE")
	if file == "" {
		options := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: client}
		if clientID != "" {
			options.ID = azidentity.ClientID(clientID)
		}
		return azidentity.NewManagedIdentityCredential(options)
	}

	tenantID := o.envValue("AZURE_TENANT_ID")
	if clientID == "" || tenantID == "" {
		return nil, errors.New("with AZURE_FEDERATED_TOKEN_FILE, AZURE_CLIENT_ID and AZURE_TENANT_ID must be set too")
	}
	// The error omits the file name, because the variable may hold the secret token itself by mistake.
	if _, err := os.Stat(file); err != nil {
		return nil, fmt.Errorf("AZURE_FEDERATED_TOKEN_FILE must name a file: %w", errors.Unwrap(err))
	}

	client.Cloud.ActiveDirectoryAuthorityHost = o.envValue("AZURE_AUTHORITY_HOST")
	return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
		ClientOptions: client,
		ClientID:      clientID,
		TenantID:      tenantID,
		TokenFilePath: file,
		// Instance discovery would validate the authority host with Microsoft's public cloud, which is
		// unreachable from a private cloud.
		DisableInstanceDiscovery: true,
	})
}

// errorTranslatingCredential wraps an Azure credential, and converts the SDK's multi-line token errors into
// this package's one-line errors.
type errorTranslatingCredential struct {
	azcore.TokenCredential
	awaitsFirstToken *atomic.Bool // set to false once an access token has been obtained
}

// GetToken implements [azcore.TokenCredential].
func (e errorTranslatingCredential) GetToken(
	ctx context.Context, o policy.TokenRequestOptions,
) (azcore.AccessToken, error) {
	token, err := e.TokenCredential.GetToken(ctx, o)
	if err == nil {
		e.awaitsFirstToken.Store(false)
		return token, nil
	}

	if failed, ok := errors.AsType[*azidentity.AuthenticationFailedError](err); ok && failed.RawResponse != nil {
		body, _ := runtime.Payload(failed.RawResponse) // if the body cannot be read, the status code is enough
		return token, parseTokenErrorResponse(failed.RawResponse.StatusCode, body)
	}
	if ctx.Err() != nil {
		return token, newTokenFetchError("the service for identities does not answer")
	}
	return token, newTokenFetchError(err.Error())
}
